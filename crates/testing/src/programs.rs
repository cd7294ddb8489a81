//! Where the programs of the servers are. The JavaScript tests' installer knows that for both languages.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

const INSTALLER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../__test__/support/install.mjs");

/// The path of program `name` of `server`, both as the installer calls them. A missing server is installed first.
pub fn program(server: &'static str, name: &str) -> PathBuf {
    static LISTINGS: Mutex<BTreeMap<&str, String>> = Mutex::new(BTreeMap::new());
    let mut listings = LISTINGS.lock().unwrap_or_else(PoisonError::into_inner);
    let listing = listings.entry(server).or_insert_with(|| install(server));
    let path = listing
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    path.unwrap_or_else(|| panic!("{name} is needed for this test\n{listing}"))
        .trim_start()
        .into()
}

/// Returns a line for each program: its name, spaces and its path.
fn install(server: &str) -> String {
    let output = Command::new("node")
        .args([INSTALLER, server])
        .stderr(Stdio::inherit())
        .output();
    String::from_utf8(output.expect("node is needed for this test").stdout).unwrap()
}
