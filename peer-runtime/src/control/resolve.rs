//! Validates the user's options, and derives the launch specification of a peer from them. This module never affects a
//! running peer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use peer_base::util::name::{self, Reservation};
use peer_node::diag::error::{Error, ErrorKind, Operation};

use super::{changed_options, surroundings};
use crate::erlang;
use crate::faults::table;
use crate::hosts::location::HostLocation;
use crate::hosts::placement;
use crate::options::StartOptions;
use crate::options::kind::PeerKind;
use crate::process::client::SpawnRequest;
use crate::process::{launch, release};
use crate::state::handle::{Adopter, LaunchSpec};
use crate::state::{nickname, own_files};
use crate::verdicts::owner::PeerEvent;

/// Builds the launch specification for the first start of a peer. `given` holds the options as the user wrote them.
/// `options` holds the same options plus the peer's endpoint in the test network.
pub(crate) async fn first(
    mut given: StartOptions,
    mut options: StartOptions,
    owner: Arc<dyn Adopter>,
    linked: bool,
) -> Result<LaunchSpec, Error> {
    static SERIAL: AtomicU64 = AtomicU64::new(1);
    options.imply();
    placement::place(&mut options)?;
    let (name, mut options) = checked(options, linked).await?;
    options.serial = SERIAL.fetch_add(1, Ordering::Relaxed);
    // Store the absolute path, so that it stays the same if the origin changes its working directory.
    given.current_dir.clone_from(&options.current_dir);
    let location = HostLocation::of(&options);
    // Another peer that is started with a clone of these options must not inherit these two.
    (given.label, given.loan) = (None, None);
    let id = owner.names().of(&name, location.as_ref(), options.label.take());
    let program = || nickname::program(&options).filter(|_| name::chosen_part(&name).is_none()).map(Arc::from);
    if let Some(label) = id.label.clone().or_else(program) {
        owner.event(&id.name, PeerEvent::Labelled(&label));
    }
    if options.account.is_some() {
        // The directory must not move while another peer runs in it.
        let reserved = location.as_ref().map_or_else(|| name.clone(), |location| location.qualify(&name));
        let _reservation = Reservation::take(&reserved).map_err(|_| name_in_use(&name))?;
        surroundings::move_to_annex(&id.name, owner.owned()).await?;
    }
    options.tmp_dir = if options.own_tmp { Some(surroundings::make_tmp(owner.owned()).await?) } else { None };
    if options.own_dir && options.on.is_none() {
        options.current_dir = Some(owner.make_dir(&id.name)?);
    }
    let request = request(&options)?;
    Ok(LaunchSpec {
        disk: options.disk.then(|| table::create_disk(&id, &options, owner.clone())).transpose()?,
        clock: options.clock.then(|| table::create_clock(&id, &options, owner.clone())).transpose()?,
        name: name.into(),
        id,
        location,
        kind: PeerKind::of(&options),
        repeatable: repeatable(&given, &options),
        given: Arc::new(given),
        options: Arc::new(options),
        command_line: launch::command_line(&request).into(),
        request: Arc::new(request),
        // Remember the origin's working directory for restarts. If it cannot be read, a restart uses whichever
        // directory is current then.
        directory: std::env::current_dir().ok().map(Into::into),
        owner,
        linked,
        copied: Arc::default(),
        journal: Arc::default(),
        leniency: Default::default(),
    })
}

/// Builds the launch specification for a restart with changed options. `old` is the peer's previous specification.
pub(crate) async fn changed(given: StartOptions, old: &LaunchSpec) -> Result<LaunchSpec, Error> {
    let given = changed_options::inherit(given, old)?;
    let StartOptions { name, on, network, serial, loan, current_dir, tmp_dir, .. } = StartOptions::clone(&old.options);
    let mut options = StartOptions { name, on, network, serial, loan, ..given.clone() };
    options.imply();
    if options.endpoint().is_some() {
        old.owner.place(&mut options)?;
    }
    let (_, options) = checked(options, old.linked).await?;
    let options = StartOptions { current_dir, tmp_dir, ..options };
    let request = request(&options)?;
    Ok(LaunchSpec {
        kind: PeerKind::of(&options),
        repeatable: repeatable(&given, &options),
        given: Arc::new(given),
        options: Arc::new(options),
        command_line: launch::command_line(&request).into(),
        request: Arc::new(request),
        ..old.clone()
    })
}

/// Rejects invalid options. Returns the peer's name and the completed options, which contain that name, absolute paths,
/// and the program built for the option `release`.
async fn checked(options: StartOptions, linked: bool) -> Result<(String, StartOptions), Error> {
    options.verify()?;
    if let Some(crashes) = options.crashes.filter(|_| !linked) {
        return Err(Error::option("crashes", format!("{crashes:?}"), "the peer is not linked to a test")
            .hint("start it with `ct_peer!`"));
    }
    let mut options = options.settled()?;
    release::build(&mut options).await?;
    let name = match (&options.name, &options.host) {
        (Some(name), _) => name.clone(),
        (None, Some(_)) => name::own_name(),
        (None, None) => name::random_name(None),
    };
    erlang::verify(&name, &options)?;
    own_files::list(&options)?;
    options.name = Some(name.clone());
    Ok((name, options))
}

pub(super) fn name_in_use(name: &str) -> Error {
    let what = format!("invalid option `name: \"{name}\"`: another node has this name already");
    Error::new(ErrorKind::NameInUse, Operation::Start, what)
        .hint("stop it first, or use `random_name` or `ct_peer_name!`")
}

fn repeatable(given: &StartOptions, options: &StartOptions) -> Arc<StartOptions> {
    let on = options.on.clone().or_else(|| given.on.clone());
    Arc::new(StartOptions { name: options.name.clone(), on, network: options.network, ..given.clone() })
}

fn request(options: &StartOptions) -> Result<SpawnRequest, Error> {
    options.erlang.as_ref().map_or_else(|| launch::request(options), |erlang| erlang::request(erlang, options))
}
