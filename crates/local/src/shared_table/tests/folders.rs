//! Files and folders that are deleted, replaced, cut off or not to be trusted.

use super::joined::{Folder, Joined, LONG};
use super::{cut, files};
use crate::shared_table::layout::{HEADER_MAGIC, LAYOUT, MUTEX};
use crate::shared_table::system;
use ipc_mutex_core::error::Kind;
use ipc_mutex_core::mode::Mode;
use std::fs::{File, Permissions};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::Instant;

#[test]
fn a_deleted_folder_ends_holds_and_waits_and_the_next_table_has_larger_tokens() {
    let folder = Folder::new("deleted");
    let own = Joined::new(&folder.0);
    let held = own.take(Mode::Exclusive);
    let token = own.token(held);
    own.queue();
    std::fs::remove_dir_all(&folder.0).unwrap();
    // Heard without a call, and nothing is believed in any more.
    assert!(own.is_woken_within(60));
    let words = own.words();
    assert!(!own.word().take(&words));
    assert!(own.session.member.is_lost());
    assert_eq!(own.session.hear().unwrap_err().kind, Kind::LockLost);
    assert_eq!(own.session.finish(held).unwrap_err().kind, Kind::LockLost);
    std::fs::create_dir(&folder.0).unwrap();
    let next = Joined::new(&folder.0);
    assert!(next.token(next.take(Mode::Exclusive)) > token);
}

#[test]
fn a_thread_hears_of_the_deletion_though_another_process_reads_its_fifo() {
    let folder = Folder::new("read");
    let own = Joined::new(&folder.0);
    std::fs::remove_file(own.session.member.path()).unwrap();
    for _ in 0..3 {
        assert!(own.is_woken_within(10));
        // As a thread that has the same place in the next table.
        own.session.member.files.folder.event(own.session.slot).unwrap().reset();
    }
}

#[test]
fn a_thread_hears_of_its_grant_though_another_program_reads_its_fifo() {
    let folder = Folder::new("read-grant");
    let (holder, own) = (Joined::new(&folder.0), Joined::new(&folder.0));
    let held = holder.take(Mode::Exclusive);
    own.queue();
    holder.give(held);
    for _ in 0..3 {
        assert!(own.is_woken_within(10));
        own.session.member.files.folder.event(own.session.slot).unwrap().reset();
    }
}

#[test]
fn whoever_waits_is_not_forgotten_when_its_fifo_was_deleted() {
    let folder = Folder::new("fifo");
    let holder = Joined::new(&folder.0);
    holder.take(Mode::Exclusive);
    let own = Joined::new(&folder.0);
    std::fs::remove_file(folder.0.join(format!("wake-{}", own.session.slot))).unwrap();
    own.queue();
    assert!(own.is_woken_within(10));
    assert_eq!(own.session.hear().unwrap_err().kind, Kind::LockLost);
}

#[test]
fn a_path_that_leads_elsewhere_ends_all_holds() {
    let top = Folder::new("elsewhere");
    let (first, second, link) = (top.0.join("first"), top.0.join("second"), top.0.join("link"));
    std::fs::create_dir_all(first.join("locks")).unwrap();
    symlink(&first, &link).unwrap();
    let by_link = Joined::new(&link.join("locks"));
    std::fs::remove_file(&link).unwrap();
    assert!(by_link.is_woken_within(10));
    let own = Joined::new(&first.join("locks"));
    std::fs::rename(&first, &second).unwrap();
    assert!(own.is_woken_within(10));
    assert!(!own.word().take(&own.words()));
}

#[test]
fn what_a_process_gives_back_late_is_no_hold_of_the_table_that_began_anew() {
    let top = Folder::new("late");
    let (folder, away) = (top.0.join("locks"), top.0.join("away"));
    std::fs::create_dir(&folder).unwrap();
    let mut own = Joined::new(&folder);
    // One that opens again has the next handle, which must not be the first one of the next table.
    own.session.close(own.lock.handle).unwrap();
    own.lock = own.session.open("a", None).unwrap();
    let (word, words) = (own.word(), own.words());
    assert!(word.take(&words));
    std::fs::rename(&folder, &away).unwrap();
    assert!(own.is_woken_within(10));
    let begin = Instant::now();
    // The table begins anew for others once it has ended its life there, which is a moment later.
    while files::is_used(&away).unwrap() {
        assert!(begin.elapsed() < LONG);
        std::thread::yield_now();
    }
    std::fs::rename(&away, &folder).unwrap();
    let next = Joined::new(&folder);
    assert!(next.word().take(&next.words()));
    assert!(!word.free(&words));
}

#[test]
fn a_table_whose_gate_was_deleted_alone_stays_the_same() {
    let folder = Folder::new("gate");
    let own = Joined::new(&folder.0);
    let held = own.take(Mode::Exclusive);
    std::fs::remove_file(folder.0.join("gate")).unwrap();
    let other = Joined::new(&folder.0);
    let waiting = other.queue();
    own.give(held);
    other.wait(waiting);
}

#[test]
fn a_table_that_somebody_cuts_off_ends_no_process() {
    let folder = Folder::new("cut");
    // However many tables it has had before.
    let other = Folder::new("other");
    for _ in 0..65 {
        files::open(&other.0, true).unwrap();
    }
    let own = Joined::new(&folder.0);
    File::options()
        .write(true)
        .open(own.session.member.path())
        .unwrap()
        .set_len(0)
        .unwrap();
    assert!(!own.word().take(&own.words()));
    assert_eq!(own.session.hear().unwrap_err().kind, Kind::LockLost);
    let next = Joined::new(&folder.0);
    assert!(next.word().take(&next.words()));
}

#[test]
fn a_process_that_dies_while_it_makes_a_file_keeps_nobody_out() {
    for steps in 0..2 {
        let folder = Folder::new("rights");
        std::fs::set_permissions(&folder.0, Permissions::from_mode(0o777)).unwrap();
        assert!(cut(steps, || files::open(&folder.0, true)).is_none());
        let files = files::open(&folder.0, true).unwrap();
        assert!(cut(0, || files.folder.event(1)).is_none());
        files.folder.event(1).unwrap();
        for name in ["gate", &format!("table-{LAYOUT}"), "wake-1"] {
            let mode = std::fs::metadata(folder.0.join(name)).unwrap().mode();
            assert_eq!(mode & 0o777, 0o666, "{name} after {steps} steps");
        }
    }
}

#[test]
fn memory_that_is_not_the_table_any_more_counts_as_a_deleted_table() {
    let folder = Folder::new("unwritten");
    let files = files::open(&folder.0, true).unwrap();
    let content = std::fs::read(files.path()).unwrap();
    // As after a write that the disk refused.
    let file = File::options().write(true).open(files.path()).unwrap();
    file.set_len(0).unwrap();
    assert!(!files.table.is_formatted());
    file.write_all_at(&content, 0).unwrap();
    assert!(!files.are_in_place());
}

#[test]
fn a_damaged_table_costs_no_memory_however_often_it_is_tried() {
    let folder = Folder::new("tried");
    let own = files::open(&folder.0, true).unwrap();
    own.table.memory.put(HEADER_MAGIC, 0);
    assert!(files::open(&folder.0, true).is_err());
    let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
    assert_eq!(maps.matches(&*folder.0.to_string_lossy()).count(), 1);
}

#[test]
fn a_table_restored_from_a_backup_ends_what_later_processes_had() {
    let folder = Folder::new("backup");
    let first = Joined::new(&folder.0);
    let mut content = std::fs::read(first.session.member.path()).unwrap();
    // The first one's keeper may be inside while this is read. Nobody would leave the restored table for it.
    content[MUTEX * 4..][..4].fill(0);
    let second = Joined::new(&folder.0);
    second.take(Mode::Exclusive);
    let file = File::options().write(true).open(first.session.member.path()).unwrap();
    file.write_all_at(&content, 0).unwrap();
    assert_eq!(second.session.hear().unwrap_err().kind, Kind::LockLost);
    let again = Joined::new(&folder.0);
    let held = first.take(Mode::Exclusive);
    let waiting = again.queue();
    first.give(held);
    again.wait(waiting);
}

#[test]
fn folders_that_cannot_be_trusted_or_shared_are_refused() {
    let folder = Folder::new("refused");
    let refusal = |path: &Path| files::open(path, true).err().map(|error| error.kind);
    assert_eq!(refusal(&folder.0.join("missing")), Some(Kind::Server));
    let link = folder.0.join("link");
    symlink(&link, &link).unwrap();
    assert_eq!(refusal(&link), Some(Kind::Server));
    assert_eq!(refusal(Path::new("/proc/self")), Some(Kind::Server));
    // Another layout lives.
    let gate = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(folder.0.join("gate"))
        .unwrap();
    let other = u64::from(LAYOUT) + 1;
    assert!(system::try_lock(&gate, system::WRITE, other).unwrap());
    assert_eq!(refusal(&folder.0), Some(Kind::Server));
    system::lock(&gate, system::NONE, other).unwrap();
    assert_eq!(refusal(&folder.0), None);
}
