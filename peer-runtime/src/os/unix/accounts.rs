//! Looks users up in the system's database.

use std::ffi::{CStr, CString, OsStr, OsString, c_int};
use std::os::unix::ffi::OsStrExt;

use peer_keeper::os::UserCredentials;

/// The room for the strings of one entry.
const ENTRY_BUFFER_BYTES: usize = 64 << 10;

pub(crate) struct UserEntry {
    pub(crate) credentials: UserCredentials,
    pub(crate) name: OsString,
    pub(crate) home: OsString,
}

/// Finds a user by number, or else by name.
pub(crate) fn find_user(user: &str) -> Option<UserEntry> {
    let (name, mut strings, mut found) = (
        CString::new(user).ok()?,
        vec![0; ENTRY_BUFFER_BYTES],
        std::ptr::null_mut(),
    );
    // SAFETY: all zeroes is a valid `passwd`. Each function writes at most the length that it is
    // given. If the user is found, the entry points to C strings in `strings`.
    unsafe {
        let mut entry: libc::passwd = std::mem::zeroed();
        match user.parse() {
            Ok(uid) => libc::getpwuid_r(
                uid,
                &raw mut entry,
                strings.as_mut_ptr(),
                ENTRY_BUFFER_BYTES,
                &raw mut found,
            ),
            Err(_) => libc::getpwnam_r(
                name.as_ptr(),
                &raw mut entry,
                strings.as_mut_ptr(),
                ENTRY_BUFFER_BYTES,
                &raw mut found,
            ),
        };
        if found.is_null() {
            return None;
        }
        let mut count = c_int::try_from(libc::sysconf(libc::_SC_NGROUPS_MAX)).ok()?;
        let mut groups = vec![entry.pw_gid; usize::try_from(count).ok()?];
        // If the user has more groups than a process can have, this lists the first ones.
        libc::getgrouplist(
            entry.pw_name,
            entry.pw_gid as _,
            groups.as_mut_ptr().cast(),
            &raw mut count,
        );
        groups.truncate(usize::try_from(count).ok()?);
        groups.shrink_to_fit();
        let [name, home] = [entry.pw_name, entry.pw_dir]
            .map(|it| OsStr::from_bytes(CStr::from_ptr(it).to_bytes()).into());
        Some(UserEntry {
            credentials: UserCredentials {
                uid: entry.pw_uid,
                gid: entry.pw_gid,
                groups,
            },
            name,
            home,
        })
    }
}
