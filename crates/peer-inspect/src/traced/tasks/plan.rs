//! Compiles a type's debug information into a [`Plan`]: the few offsets that must be read from a
//! value to find its waits and resources. A plan is computed once, and reused for all tasks of that
//! type.
//!
//! ```text
//! 10  async fn put(store: Store, key: String) {
//! 11      let table = store.table.lock().await;
//! 12      sleep(DELAY).await;
//! 13  }
//! ```
//!
//! The future of this function is an enum. It gets one plan that selects the variant, and one plan
//! for each `await` (the offsets are only examples):
//!
//! ```text
//! plan for        offset    step
//! the future      0         Enum: 3 selects the plan for line 11, and 4 the one for line 12
//! line 11         0         UserFunction: `put` at line 11, which awaits `Mutex::lock`
//!                 48        Enum: selects a plan for the state of the future of `lock`
//! line 12         0         UserFunction: `put` at line 12, which awaits `Sleep`
//!                 40        Library: `table` is a guard, so the task holds the lock
//!                 48        Library: the task waits for a timer
//! ```
//!
//! The fields of structs are flattened into the plan, and a value such as `key` yields no step at
//! all. Only enums, pointers and the like refer to further plans. The steps of those are compiled
//! when a task first reaches them, so recursive types need no special care.

use std::collections::HashMap;
use std::sync::OnceLock;

use addr2line::gimli;
use peer_base::diag::own_code;
use peer_base::diag::stack_frame::StackFrame;

use super::awaits::{self, FIRST_AWAIT_STATE, FunctionSource, UNSTARTED_STATE};
use super::entries::EntryId;
use super::library::{self, LibraryValue};
use super::queue::QueueLayout;
use super::recognition;
use super::types::{Discriminant, Member, Part, Type, Types};
use crate::traced::actor::WaitKind;

/// The maximum nesting depth of structs that is examined.
const MAX_STRUCT_DEPTH: u32 = 64;

/// The compiler's name for the variable in which an async function keeps the future that it awaits.
const AWAITEE: &str = "__awaitee";

/// The relation between a task and a value inside it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Role {
    /// The task awaits the value, or a future that contains it.
    Awaited,
    /// The task only keeps the value in a variable.
    Owned,
    /// Like `Owned`, but the value may since have been moved elsewhere.
    MaybeMoved,
    /// The value is a library future that carries requests over a connection. Its fields count as
    /// awaited.
    Transport,
    /// The value is the future of an async function, suspended in the state with this index.
    Suspended(usize),
}

/// The steps for reading a value of one type. They are compiled when the first such value is read.
pub(super) struct Plan {
    type_id: EntryId,
    role: Role,
    steps: OnceLock<Vec<Step>>,
}

/// What to do with the part of a value that lies at `offset`.
pub(super) struct Step {
    pub(super) offset: u64,
    pub(super) action: Action,
}

/// The offsets in an action count from the offset of its step.
pub(super) enum Action {
    /// Record the wait or the holding of a known library type.
    Library {
        value: LibraryValue,
        type_name: &'static str,
    },
    /// Continue with the plan of the variant that the discriminant selects.
    Enum {
        discriminant: Discriminant,
        variants: Vec<VariantPlan>,
    },
    /// Follow a pointer, and read its target with this plan.
    Pointer(&'static Plan),
    /// Follow a pointer to a trait object, whose vtable determines the plan.
    TraitObject {
        pointer_offset: u64,
        vtable_offset: u64,
    },
    /// Read the elements of a slice.
    Slice(SlicePlan),
    /// The remaining steps of the plan are inside this user function.
    UserFunction {
        frame: StackFrame,
        /// The name of the future or the macro that the function awaits.
        callee: &'static str,
    },
    /// The remaining steps of the plan are inside this function of tokio.
    WaitingFunction(WaitingFunction),
    /// The remaining steps of the plan are inside a request handler.
    Handler,
    /// Read a library future that carries requests over a connection.
    Transport(&'static Plan),
    /// Read the messages that are queued for the receiver of a channel.
    Messages {
        queue: QueueLayout,
        message: &'static Plan,
    },
    /// Read a variable that the source code seems to have dropped or moved.
    Doubtful(&'static Plan),
}

pub(super) struct VariantPlan {
    /// The value of the discriminant. The variant without one matches all remaining values.
    pub(super) discriminant_value: Option<u64>,
    /// This is `None` if the variant contains nothing of interest.
    pub(super) plan: Option<&'static Plan>,
}

pub(super) struct SlicePlan {
    pub(super) pointer_offset: u64,
    pub(super) length_offset: u64,
    pub(super) element_size: u64,
    pub(super) element: &'static Plan,
}

/// A function of tokio that gives the waits inside it their meaning. For example, `Mutex::lock` and
/// `Sender::send` both wait for a semaphore, but a report must tell them apart.
#[derive(Clone, Copy)]
pub(super) struct WaitingFunction {
    pub(super) kind: WaitKind,
    pub(super) name: &'static str,
}

/// The plans for the types of one executable. They stay in memory until this process exits.
pub(super) struct Plans {
    pub(super) types: Types,
    /// The directory in which the executable was compiled.
    build_directory: &'static str,
    by_type: HashMap<(EntryId, Role), &'static Plan>,
    by_vtable: HashMap<u64, Option<&'static Plan>>,
}

impl Plans {
    pub(super) fn new(types: Types, build_directory: &'static str) -> Self {
        Self {
            types,
            build_directory,
            by_type: HashMap::new(),
            by_vtable: HashMap::new(),
        }
    }

    /// Returns the plan for a type in a role, without compiling its steps yet.
    pub(super) fn get(&mut self, type_id: EntryId, role: Role) -> &'static Plan {
        self.by_type.entry((type_id, role)).or_insert_with(|| {
            Box::leak(Box::new(Plan {
                type_id,
                role,
                steps: OnceLock::new(),
            }))
        })
    }

    /// Returns whether this plan reads the type of task that runs remote functions.
    pub(super) fn runs_remote_function(&mut self, task: &Plan) -> bool {
        own_code::mentions(self.types.get(task.type_id).name, library::START_CALL)
    }

    /// Returns whether this plan reads the type of task that runs the origin's closures.
    pub(super) fn runs_closure(&mut self, task: &Plan) -> bool {
        own_code::mentions(self.types.get(task.type_id).name, own_code::CLOSURE_MODULE)
    }

    /// Returns the plan for reading the concrete type behind a trait object. `vtable` is the
    /// address of its vtable in the executable file.
    pub(super) fn for_trait_object(&mut self, vtable: u64) -> Option<&'static Plan> {
        if let Some(cached) = self.by_vtable.get(&vtable) {
            return *cached;
        }

        let concrete_type = self.concrete_type_of_vtable(vtable);
        let plan = concrete_type.map(|type_id| self.get(type_id, Role::Awaited));
        self.by_vtable.insert(vtable, plan);
        plan
    }

    fn concrete_type_of_vtable(&mut self, vtable: u64) -> Option<EntryId> {
        let debug_info = &mut self.types.debug_info;
        let variable = debug_info.at_address(vtable)?;
        let vtable_type = debug_info.get(variable.type_id()?)?;
        vtable_type.reference(gimli::DW_AT_containing_type)
    }

    /// Returns the steps of a plan, and compiles them on first use.
    pub(super) fn steps(&mut self, plan: &'static Plan) -> &'static [Step] {
        plan.steps.get_or_init(|| {
            let ty = self.types.get(plan.type_id);
            let whole = Part::whole(ty);
            let mut compiler = PlanCompiler {
                plans: self,
                steps: Vec::new(),
            };
            match plan.role {
                Role::Suspended(state) => compiler.add_suspended_function(ty, state),
                Role::Transport => compiler.add_fields(whole, Role::Awaited, MAX_STRUCT_DEPTH),
                role => compiler.add_value(whole, role, MAX_STRUCT_DEPTH),
            }
            compiler.steps
        })
    }
}

/// Collects the steps of one plan.
struct PlanCompiler<'a> {
    plans: &'a mut Plans,
    steps: Vec<Step>,
}

impl PlanCompiler<'_> {
    fn push(&mut self, offset: u64, action: Action) {
        self.steps.push(Step { offset, action });
    }

    /// Adds the steps for the future of an async function that is suspended in this state.
    fn add_suspended_function(&mut self, future: &Type, state: usize) {
        let types = &mut self.plans.types;
        let variables = Part::whole(types.get(future.members[state].type_id));
        // `a(b().await).await` has two such variables. The last one is the outer future.
        let awaited = variables
            .ty
            .members
            .iter()
            .rfind(|variable| variable.name == AWAITEE)
            .map(|variable| types.part_of(variables, variable));

        if let Some(kind) = library::wait_kind_of_function(&future.path) {
            let name = self.leak_name(future);
            self.push(0, Action::WaitingFunction(WaitingFunction { kind, name }));
        } else {
            let source = self.add_frame_if_user_code(future, state, awaited);
            self.add_variables(future, variables.ty, source.as_ref());
        }

        if let Some(awaited) = awaited {
            self.add_value(awaited, Role::Awaited, MAX_STRUCT_DEPTH);
        }
    }

    /// Adds the stack frame of a suspended user function. Returns that function's source code, if
    /// it is available.
    fn add_frame_if_user_code(
        &mut self,
        future: &Type,
        state: usize,
        awaited: Option<Part>,
    ) -> Option<FunctionSource> {
        let point = awaits::locate_await(
            &mut self.plans.types,
            future,
            state,
            self.plans.build_directory,
        )?;
        let frame = point.frame;
        if !frame.is_user_code() {
            return None;
        }

        let source = FunctionSource::read(future, &frame);
        let callee = match (point.macro_name, awaited) {
            (Some(macro_name), _) => &*macro_name.leak(),
            (None, Some(awaited)) => self.leak_name(awaited.ty),
            (None, None) => "",
        };
        self.push(0, Action::UserFunction { frame, callee });
        source
    }

    /// Adds the local variables of a suspended function. `state` is the type of the variant that
    /// contains them. The memory of a variable keeps its bytes after a move or a drop, so only the
    /// `source` can show whether the function still has it.
    fn add_variables(&mut self, future: &Type, state: &Type, source: Option<&FunctionSource>) {
        let unstarted = self
            .plans
            .types
            .get(future.members[UNSTARTED_STATE].type_id);

        for variable in &state.members {
            if variable.name == AWAITEE {
                continue;
            }

            // An async function starts by moving its arguments into other variables, so the
            // original argument slots are stale.
            let is_argument_slot = future.name.starts_with("{async_fn")
                && unstarted
                    .members
                    .iter()
                    .any(|argument| argument.offset == variable.offset);
            let fate = match source {
                // If several variables have one name, it is unknown which of them a `drop` means.
                Some(source) if has_unique_name(state, variable) && source.drops(variable.name) => {
                    VariableFate::Dropped
                }
                Some(_) if is_argument_slot => VariableFate::Unknown,
                Some(source) if source.moves(variable.name) => VariableFate::Moved,
                Some(_) => VariableFate::Kept,
                None => VariableFate::Unknown,
            };
            self.add_variable(variable, fate);
        }
    }

    fn add_variable(&mut self, variable: &Member, fate: VariableFate) {
        if matches!(fate, VariableFate::Dropped | VariableFate::Moved) {
            let plan = self.plans.get(variable.type_id, Role::Owned);
            self.push(variable.offset, Action::Doubtful(plan));
        }

        let role = match fate {
            VariableFate::Dropped => return,
            VariableFate::Kept => Role::Owned,
            VariableFate::Moved | VariableFate::Unknown => Role::MaybeMoved,
        };
        let part = Part {
            offset: variable.offset,
            ty: self.plans.types.get(variable.type_id),
        };
        self.add_value(part, role, MAX_STRUCT_DEPTH);
    }

    /// Adds the steps for one part of the value, depending on the kind of its type.
    fn add_value(&mut self, part: Part, role: Role, depth_left: u32) {
        let Part { offset, ty } = part;
        let is_awaited = role == Role::Awaited;
        let is_unawaited_future = ty.is_async() && !is_awaited;
        if depth_left == 0 || ty.size == 0 || is_unawaited_future {
            return;
        }
        recognition::check_type(&mut self.plans.types, ty);

        if let Some(value) = self.classify(ty, role) {
            let type_name = self.leak_name(ty);
            self.push(offset, Action::Library { value, type_name });
            self.add_messages_if_receiver(part, role);
        } else if library::is_owning_pointer(ty) {
            if let Some(action) = self.pointer_action(ty, role) {
                self.push(offset, action);
            }
        } else if let Some(discriminant) = ty.discriminant {
            let action = Action::Enum {
                discriminant,
                variants: self.variant_plans(ty, role),
            };
            self.push(offset, action);
        } else if is_awaited && library::is_transport(ty) {
            let plan = self.plans.get(ty.id, Role::Transport);
            self.push(offset, Action::Transport(plan));
        } else {
            self.add_fields(part, role, depth_left);
        }
    }

    /// Returns what a value in this role means, if it has a known library type.
    fn classify(&mut self, ty: &'static Type, role: Role) -> Option<LibraryValue> {
        let types = &mut self.plans.types;
        if role == Role::Awaited
            && let Some(value) = library::classify_awaited(types, ty)
        {
            return Some(value);
        }
        library::classify_owned(types, ty)
    }

    /// Adds the queued messages of a receiver, provided that the task still has that receiver.
    fn add_messages_if_receiver(&mut self, part: Part, role: Role) {
        if let Some(queue) = QueueLayout::read(&mut self.plans.types, part.ty)
            && role == Role::Owned
        {
            let message = self.plans.get(queue.message.id, Role::Owned);
            self.push(part.offset, Action::Messages { queue, message });
        }
    }

    fn add_fields(&mut self, owner: Part, role: Role, depth_left: u32) {
        if role == Role::Awaited && library::contains_handlers(owner.ty) {
            self.push(owner.offset, Action::Handler);
        }

        for field in &owner.ty.members {
            if !library::is_irrelevant_member(owner.ty, field.name) {
                let part = self.plans.types.part_of(owner, field);
                self.add_value(part, role, depth_left - 1);
            }
        }
    }

    fn variant_plans(&mut self, ty: &Type, role: Role) -> Vec<VariantPlan> {
        let mut variants = Vec::with_capacity(ty.members.len());
        for (index, variant) in ty.members.iter().enumerate() {
            let plan = if ty.is_async() {
                let is_suspended = index >= FIRST_AWAIT_STATE;
                is_suspended.then(|| self.plans.get(ty.id, Role::Suspended(index)))
            } else {
                let is_relevant = !library::is_irrelevant_member(ty, variant.name);
                is_relevant.then(|| self.plans.get(variant.type_id, role))
            };
            variants.push(VariantPlan {
                discriminant_value: variant.discriminant_value,
                plan,
            });
        }
        variants
    }

    /// Returns how to follow a pointer, or `None` if its target is of no interest.
    fn pointer_action(&mut self, pointer: &Type, role: Role) -> Option<Action> {
        if let Some(pointee) = pointer.pointee {
            return Some(Action::Pointer(self.plans.get(pointee, role)));
        }

        // A wide pointer is a struct of two fields: the address, and a vtable or a length. It is
        // followed only to find awaited futures.
        let [address, metadata] = &pointer.members[..] else {
            return None;
        };
        if role != Role::Awaited {
            return None;
        }
        let pointee_id = self.plans.types.get(address.type_id).pointee?;
        let pointee = self.plans.types.get(pointee_id);

        if metadata.name == "vtable" {
            let trait_name = pointee.name.split(['<', '+']).next()?.trim_end();
            return library::is_polled_trait(trait_name).then_some(Action::TraitObject {
                pointer_offset: address.offset,
                vtable_offset: metadata.offset,
            });
        }

        // `join_all` stores its futures in a slice of enums.
        let is_enum = pointee.discriminant.is_some();
        is_enum.then(|| {
            Action::Slice(SlicePlan {
                pointer_offset: address.offset,
                length_offset: metadata.offset,
                element_size: pointee.size,
                element: self.plans.get(pointee.id, role),
            })
        })
    }

    /// Returns the name of a type for a report. It lives as long as the plan.
    fn leak_name(&mut self, ty: &Type) -> &'static str {
        awaits::display_name(&mut self.plans.types, ty).leak()
    }
}

/// What the source code seems to have done with a variable before the current `await`.
#[derive(Clone, Copy)]
enum VariableFate {
    Kept,
    Moved,
    Dropped,
    Unknown,
}

fn has_unique_name(state: &Type, variable: &Member) -> bool {
    let namesakes = state
        .members
        .iter()
        .filter(|other| other.name == variable.name);
    namesakes.count() == 1
}
