//! Symbolizes the stack frames of one executable or library.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use std::path::Path;

use addr2line::Context;
use addr2line::gimli::{DebugAranges, Dwarf, Section};
use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::{StackFrame, is_user_file, versioned_package_name};

use super::sections::{MappedElf, section};
use super::symbols::{Symbols, demangled};
use super::units::{self, Data, Unit, Units};

/// The maximum number of code bytes to skip when searching for an instruction that has a line
/// number.
const UNNUMBERED: u64 = 1024;

/// Which frames get their source location.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Lines {
    All,
    /// Only the frames from compilation units that contain user code.
    OfUser,
}

pub(crate) struct Names {
    object: MappedElf,
    symbols: &'static Symbols,
    units: &'static Units,
    /// The directory in which `main` was compiled. `None` if `main` has no line tables.
    pub(crate) root: Option<&'static str>,
    /// The `addr2line` contexts, keyed by the offset of their compilation unit. The key `None` is
    /// for the context that covers all units.
    contexts: HashMap<Option<usize>, Option<Context<Data>>>,
    /// For each compilation unit: whether it contains user code, and whether it refers to other
    /// units.
    kinds: HashMap<usize, (bool, bool)>,
    dependencies: OnceCell<HashSet<String>>,
    known: HashMap<(u64, Lines), Vec<StackFrame>>,
}

impl Names {
    pub(crate) fn of(object: MappedElf, symbols: &'static Symbols, units: &'static Units) -> Self {
        let main = symbols
            .paths(None)
            .find(|(_, path)| path.starts_with(b"4main"));
        let root = main
            .and_then(|(main, _)| units.at_address(main))
            .map(units::directory);
        let (contexts, kinds, dependencies, known) = Default::default();
        Self {
            object,
            symbols,
            units,
            root,
            contexts,
            kinds,
            dependencies,
            known,
        }
    }

    /// Returns the frames for an address in the file: first the inlined functions, then the
    /// function that contains them.
    pub(crate) fn frames(&mut self, address: u64, lines: Lines) -> Vec<StackFrame> {
        if let Some(known) = self.known.get(&(address, lines)) {
            return known.clone();
        }
        let unit = self.units.at_address(address);
        let mut found = unit
            .and_then(|unit| self.inlined(unit, address, lines))
            .unwrap_or_default();
        // Debug information with only line tables has no function paths, so fall back to the symbol
        // table.
        if found
            .last()
            .is_none_or(|(function, _)| !function.contains("::"))
            && let Some((_, symbol)) = self.symbols.containing(address)
        {
            let location = found.pop().and_then(|(_, location)| location);
            found.push((symbol, location));
        }
        let frame = |(function, location): (String, Option<Location>)| match location {
            Some(location) => {
                StackFrame::with_location(function, location, self.root.unwrap_or_default())
            }
            None if unit.is_some() || self.root.is_some() => StackFrame::in_library(function),
            None => {
                StackFrame::without_location(function, |name| self.dependencies().contains(name))
            }
        };
        let frames: Vec<_> = found.into_iter().map(frame).collect();
        self.known.insert((address, lines), frames.clone());
        frames
    }

    /// The functions at an address, innermost first, and their source locations.
    fn inlined(
        &mut self,
        unit: Unit,
        address: u64,
        lines: Lines,
    ) -> Option<Vec<(String, Option<Location>)>> {
        let offset = unit.header.offset().0;
        let (is_users, is_linked) = *self.kinds.entry(offset).or_insert_with(|| {
            // A unit name looks like `src/lib.rs/@/kv.1f-cgu.0`. With split debug information, a
            // unit has no name.
            let name = unit
                .name
                .and_then(|name| units::text(name).split("/@/").next())
                .unwrap_or("src/lib.rs");
            let file = Path::new(units::directory(unit)).join(name);
            (
                is_user_file(&file.to_string_lossy(), self.root.unwrap_or_default()),
                units::refers_to_others(unit),
            )
        });
        if lines == Lines::OfUser && !is_users && !is_linked {
            return None;
        }
        let context = self
            .contexts
            .entry((!is_linked).then_some(offset))
            .or_insert_with(|| context(unit, is_linked));
        let context = context.as_ref()?;
        // Some instructions have no line number. They usually belong to the next source line, so
        // use the line of the next instruction that has one. If the function ends first, search
        // backwards instead.
        let lacks_line = |at: &u64| {
            context
                .find_location(*at)
                .ok()
                .flatten()
                .is_some_and(|it| it.line.is_none())
        };
        let next = (address..address.saturating_add(UNNUMBERED)).find(|at| !lacks_line(at));
        let next = next.filter(|next| {
            *next == address || self.symbols.containing(*next) == self.symbols.containing(address)
        });
        let address = next.or_else(|| {
            (address.saturating_sub(UNNUMBERED)..address).rfind(|at| !lacks_line(at))
        })?;
        let mut inlined = context.find_frames(address).skip_all_loads().ok()?;
        let mut frames = Vec::new();
        while let Ok(Some(frame)) = inlined.next() {
            let function = frame
                .function
                .as_ref()
                .and_then(|function| Some(demangled(&function.raw_name().ok()?)));
            let location = frame.location.and_then(|at| {
                Some(Location {
                    file: at.file?.to_owned(),
                    line: at.line?,
                    column: at.column.or(Some(1)),
                })
            });
            frames.push((function.unwrap_or_default(), location));
        }
        Some(frames)
    }

    /// Returns the names of the crates that cargo downloaded. The names are taken from the file
    /// paths of panic locations, which an executable contains even without debug information.
    fn dependencies(&self) -> &HashSet<String> {
        self.dependencies.get_or_init(|| {
            let text =
                String::from_utf8_lossy(section(self.object, ".rodata").unwrap_or_default().1);
            let package = |before: &str| {
                let vendored = || {
                    before
                        .rsplit_once('/')
                        .filter(|(folder, _)| folder.ends_with("vendor"))
                };
                Some(
                    versioned_package_name(before)
                        .or_else(|| Some(vendored()?.1))?
                        .replace('-', "_"),
                )
            };
            text.split("/src/").filter_map(package).collect()
        })
    }
}

/// Creates an `addr2line` context. It covers only `unit` unless `with_others` is set, because a
/// context parses the header of every unit that it covers.
fn context(unit: Unit, with_others: bool) -> Option<Context<Data>> {
    let all = unit.dwarf;
    let mut dwarf = Dwarf {
        sup: None,
        abbreviations_cache: Default::default(),
        ..*all
    };
    if !with_others {
        let start = unit.header.offset().0;
        dwarf.debug_info = all
            .debug_info
            .reader()
            .range(start..start + unit.header.length_including_self())
            .into();
        dwarf.debug_aranges = DebugAranges::default();
    }
    Context::from_dwarf(dwarf).ok()
}
