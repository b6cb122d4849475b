//! Symbolizes the stack frames of one executable or library.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};
use std::path::Path;

use addr2line::Context;
use addr2line::gimli::{DebugAranges, Dwarf, Section};
use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::{StackFrame, is_user_file, versioned_package_name};

use super::sections::{MappedElf, section_data};
use super::symbols::{Symbols, demangle};
use super::units::{self, DwarfBytes, Unit, Units};

/// The maximum number of code bytes to skip when searching for an instruction that has a line
/// number.
const MAX_BYTES_WITHOUT_LINE: u64 = 1024;

/// Which frames get their source location.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum LineScope {
    AllCode,
    /// Only the frames from compilation units that contain user code.
    UserCode,
}

/// Finds the functions and source locations at the addresses of one file, and caches them.
pub(crate) struct FrameNames {
    object: MappedElf,
    symbols: &'static Symbols,
    units: &'static Units,
    /// The directory in which `main` was compiled. `None` if `main` has no line tables.
    pub(crate) build_directory: Option<&'static str>,
    /// The `addr2line` contexts that have been needed. `None` stands for one that cannot be built.
    contexts: HashMap<ContextScope, Option<Context<DwarfBytes>>>,
    /// The properties of the compilation units, by offset.
    unit_properties: HashMap<usize, UnitProperties>,
    dependencies: OnceCell<HashSet<String>>,
    cached_frames: HashMap<(u64, LineScope), Vec<StackFrame>>,
}

/// The compilation units that an `addr2line` context covers. One unit is preferred, because a
/// context parses the header of every unit that it covers.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum ContextScope {
    /// The unit with this offset.
    OneUnit(usize),
    AllUnits,
}

#[derive(Clone, Copy)]
struct UnitProperties {
    has_user_code: bool,
    /// Whether the unit refers to other units, from which user code may have been inlined.
    refers_to_others: bool,
}

/// A function at an address, before it is classified as user code or library code.
struct LocatedFunction {
    name: String,
    location: Option<Location>,
}

impl FrameNames {
    pub(crate) fn new(object: MappedElf, symbols: &'static Symbols, units: &'static Units) -> Self {
        let main_unit = symbols
            .mangled_paths(None)
            .find(|(_, mangled_path)| mangled_path.starts_with(b"4main"))
            .and_then(|(address, _)| units.at_address(address));

        Self {
            object,
            symbols,
            units,
            build_directory: main_unit.map(units::directory),
            contexts: HashMap::new(),
            unit_properties: HashMap::new(),
            dependencies: OnceCell::new(),
            cached_frames: HashMap::new(),
        }
    }

    /// Returns the frames for an address in the file: first the inlined functions, then the
    /// function that contains them.
    pub(crate) fn frames_at(&mut self, address: u64, scope: LineScope) -> Vec<StackFrame> {
        if let Some(cached) = self.cached_frames.get(&(address, scope)) {
            return cached.clone();
        }

        let unit = self.units.at_address(address);
        let mut functions = unit
            .and_then(|unit| self.functions_from_debug_info(unit, address, scope))
            .unwrap_or_default();

        // Debug information with only line tables has no function paths, so fall back to the symbol
        // table.
        let has_path = functions
            .last()
            .is_some_and(|outermost| outermost.name.contains("::"));
        if !has_path && let Some(symbol) = self.symbols.function_at(address) {
            let location = functions.pop().and_then(|outermost| outermost.location);
            functions.push(LocatedFunction {
                name: symbol.name,
                location,
            });
        }

        let frames: Vec<_> = functions
            .into_iter()
            .map(|function| self.classify(function, unit))
            .collect();
        self.cached_frames.insert((address, scope), frames.clone());
        frames
    }

    /// Builds the frame of a function in `unit`, and so decides whether it is user code.
    fn classify(&self, function: LocatedFunction, unit: Option<Unit>) -> StackFrame {
        let LocatedFunction { name, location } = function;
        let has_debug_info = unit.is_some() || self.build_directory.is_some();

        match location {
            Some(location) => {
                StackFrame::with_location(name, location, self.build_directory.unwrap_or_default())
            }
            // With debug information, user code would have had a location.
            None if has_debug_info => StackFrame::in_library(name),
            None => StackFrame::without_location(name, |crate_name| {
                self.dependencies().contains(crate_name)
            }),
        }
    }

    /// Returns the functions at an address, innermost first. Returns `None` if `scope` excludes the
    /// unit, or if its debug information has no answer.
    fn functions_from_debug_info(
        &mut self,
        unit: Unit,
        address: u64,
        scope: LineScope,
    ) -> Option<Vec<LocatedFunction>> {
        let properties = self.properties_of(unit);
        let may_have_user_code = properties.has_user_code || properties.refers_to_others;
        if scope == LineScope::UserCode && !may_have_user_code {
            return None;
        }

        let context_scope = if properties.refers_to_others {
            ContextScope::AllUnits
        } else {
            ContextScope::OneUnit(unit.header.offset().0)
        };
        let context = self
            .contexts
            .entry(context_scope)
            .or_insert_with(|| build_context(unit, context_scope))
            .as_ref()?;

        let address = nearest_address_with_line(context, self.symbols, address)?;
        let mut frames = context.find_frames(address).skip_all_loads().ok()?;
        let mut functions = Vec::new();
        while let Ok(Some(frame)) = frames.next() {
            functions.push(LocatedFunction {
                name: function_name(&frame).unwrap_or_default(),
                location: frame.location.and_then(convert_location),
            });
        }
        Some(functions)
    }

    fn properties_of(&mut self, unit: Unit) -> UnitProperties {
        let build_directory = self.build_directory.unwrap_or_default();
        *self
            .unit_properties
            .entry(unit.header.offset().0)
            .or_insert_with(|| UnitProperties {
                has_user_code: has_user_code(unit, build_directory),
                refers_to_others: units::refers_to_others(unit),
            })
    }

    /// Returns the names of the crates that cargo downloaded. The names are taken from the file
    /// paths of panic locations, which an executable contains even without debug information.
    fn dependencies(&self) -> &HashSet<String> {
        self.dependencies.get_or_init(|| {
            let constants = section_data(self.object, ".rodata").unwrap_or_default();
            String::from_utf8_lossy(constants)
                .split("/src/")
                .filter_map(dependency_name)
                .collect()
        })
    }
}

fn has_user_code(unit: Unit, build_directory: &str) -> bool {
    // A unit name looks like `src/lib.rs/@/kv.1f-cgu.0`. With split debug information, a unit has
    // no name.
    let root_file = unit
        .name
        .and_then(|name| units::text(name).split("/@/").next())
        .unwrap_or("src/lib.rs");
    let path = Path::new(units::directory(unit)).join(root_file);
    is_user_file(&path.to_string_lossy(), build_directory)
}

/// Returns the name of the crate if `text` ends with the folder of a dependency, such as
/// `/http-body-1.0.0` or `/vendor/http-body`. In both cases, the result is `http_body`.
fn dependency_name(text: &str) -> Option<String> {
    let package = versioned_package_name(text).or_else(|| {
        let (parent, folder) = text.rsplit_once('/')?;
        parent.ends_with("vendor").then_some(folder)
    })?;
    Some(package.replace('-', "_"))
}

fn build_context(unit: Unit, scope: ContextScope) -> Option<Context<DwarfBytes>> {
    let mut dwarf = Dwarf {
        sup: None,
        abbreviations_cache: Default::default(),
        ..*unit.dwarf
    };

    if let ContextScope::OneUnit(start) = scope {
        let end = start + unit.header.length_including_self();
        dwarf.debug_info = unit.dwarf.debug_info.reader().range(start..end).into();
        // This index refers to offsets in the whole section.
        dwarf.debug_aranges = DebugAranges::default();
    }
    Context::from_dwarf(dwarf).ok()
}

/// Returns `address`, or a nearby address if its instruction has no line number.
///
/// Such an instruction usually belongs to the next source line, so this searches for the next
/// instruction that has a line. If the function ends first, it searches backwards instead.
fn nearest_address_with_line(
    context: &Context<DwarfBytes>,
    symbols: &Symbols,
    address: u64,
) -> Option<u64> {
    let lacks_line = |candidate: u64| {
        let location = context.find_location(candidate).ok().flatten();
        location.is_some_and(|location| location.line.is_none())
    };

    let mut later = address..address.saturating_add(MAX_BYTES_WITHOUT_LINE);
    if let Some(next) = later.find(|candidate| !lacks_line(*candidate))
        && (next == address || symbols.function_at(next) == symbols.function_at(address))
    {
        return Some(next);
    }

    let mut earlier = address.saturating_sub(MAX_BYTES_WITHOUT_LINE)..address;
    earlier.rfind(|candidate| !lacks_line(*candidate))
}

fn function_name(frame: &addr2line::Frame<'_, DwarfBytes>) -> Option<String> {
    let mangled = frame.function.as_ref()?.raw_name().ok()?;
    Some(demangle(&mangled))
}

/// Returns `None` if the file or the line is unknown. An unknown column becomes the first one.
fn convert_location(location: addr2line::Location<'_>) -> Option<Location> {
    Some(Location {
        file: location.file?.to_owned(),
        line: location.line?,
        column: Some(location.column.unwrap_or(1)),
    })
}
