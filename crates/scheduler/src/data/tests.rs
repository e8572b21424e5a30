//! The verdicts on data.

use super::expect;
use super::verdict::{Content, FoundData, Marking, Mismatch, judge};
use crate::world::{World, name};
use regrow_model::data::{DataKind, DataState, Dataset, ExpectedData, FileSystem, Marker};
use regrow_model::{Digest, Revision, Time, observed};

fn marker(id: &str, generation: i64) -> Marker {
    Marker { id: Digest::of([id.as_bytes()]), generation: Revision(generation) }
}

fn disk(mount: &str) -> FileSystem {
    FileSystem { mount: mount.to_owned(), boot: None }
}

fn dataset() -> Dataset {
    Dataset {
        node: name("n1"),
        location: "/srv/db".to_owned(),
        marker: marker("own", 7),
        since: Time(100),
        has_files: true,
        began_empty: true,
        is_restored: false,
        file_system: disk("/srv"),
        user: None,
        successor: None,
    }
}

fn found(content: Content, marking: Marking, mount: &str) -> FoundData {
    FoundData { content, marking, file_system: disk(mount), changed_at: Some(Time(50)), is_first_start: false }
}

#[test]
fn only_own_and_current_data_is_accepted() {
    use Content::{Empty, Files, Missing};
    use Marking::{Marked, Unmarked, Unsupported};
    for (case, found, refusal) in [
        ("unchanged", found(Files, Marked(marker("own", 7)), "/srv"), None),
        ("emptied by its program", found(Empty, Marked(marker("own", 7)), "/srv"), None),
        ("shared with a later start", found(Files, Marked(marker("own", 9)), "/srv"), None),
        ("restored with tar", found(Files, Unmarked, "/srv"), None),
        ("copied to a disk of its own", found(Files, Unmarked, "/srv/db"), None),
        ("an empty queue on NFS", found(Empty, Unsupported, "/srv"), None),
        ("an old snapshot", found(Files, Marked(marker("own", 6)), "/srv"), Some("is an outdated copy")),
        ("another disk", found(Files, Marked(marker("other", 9)), "/srv"), Some("has other data")),
        ("a new disk", found(Empty, Unmarked, "/srv"), Some("was replaced by an empty one")),
        ("deleted", found(Missing, Unsupported, "/srv"), Some("is missing")),
        ("files on the mount point", found(Files, Unmarked, "/"), Some("is on the disk at /srv")),
    ] {
        let verdict = judge(DataKind::Folder, &ExpectedData::Recorded(dataset()), &found);
        let text = verdict.err().map(|mismatch| mismatch.to_string());
        assert_eq!(text.as_ref().and_then(|text| text.split([':', ',']).next()), refusal, "{case}");
        assert_eq!(judge(DataKind::Folder, &ExpectedData::Accepted(dataset()), &found), Ok(()), "{case}");
    }
}

#[test]
fn a_folder_in_memory_is_empty_only_after_a_reboot() {
    let in_boot = |boot: &str| FileSystem { boot: Some(boot.to_owned()), ..disk("/run") };
    let expected = ExpectedData::Recorded(Dataset { file_system: in_boot("first"), ..dataset() });
    for (boot, verdict) in [("first", Err(Mismatch::Empty)), ("second", Ok(()))] {
        let found = FoundData { file_system: in_boot(boot), ..found(Content::Empty, Marking::Unmarked, "") };
        assert_eq!(judge(DataKind::Folder, &expected, &found), verdict);
    }
}

#[test]
fn a_database_file_is_never_empty_again() {
    let empty = found(Content::Empty, Marking::Marked(marker("own", 7)), "/srv");
    for (location, verdict) in [("/srv/shop.sqlite3", Err(Mismatch::Truncated)), ("/srv/queue.txt", Ok(()))] {
        let expected = ExpectedData::Recorded(Dataset { location: location.to_owned(), ..dataset() });
        assert_eq!(judge(DataKind::File, &expected, &empty), verdict);
    }
}

#[test]
fn a_move_confirms_only_the_loss_of_earlier_data() {
    for (revision, is_confirmed) in [(7, true), (6, false)] {
        // The clock of the node that takes the order is behind.
        let data = observed::Data::on(&name("n2"), &World::new().cause(), Time(50));
        let moved = observed::Data { state: DataState::Moved, moved_after: Some(Revision(revision)), ..data };
        assert_eq!(expect::is_left_by_move(&moved, &dataset()), is_confirmed);
    }
}
