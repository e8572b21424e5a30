//! Orders of inputs that the simulator does not produce.

use super::{Command, Input, Output, Reconciler, Ticket};
use regrow_model::key::Change;
use regrow_model::{Name, Revision, Time};
use regrow_plan::StoreChange;
use std::assert_matches;

/// The store can acknowledge a write before its watch delivers it.
#[test]
fn a_command_sees_the_one_before() {
    let mut reconciler = Reconciler::new(Name::new("n1").unwrap(), Default::default(), Default::default());
    let mut step = |input| {
        reconciler.input(input, Time(1_000));
        reconciler.poll(Time(1_000))
    };
    let pause = Box::new(Command::Pause { why: "lunch".to_owned(), length: None });
    let outputs = step(Input::Asked { ticket: Ticket(1), command: pause });
    let [Output::Commit { ticket, transaction }] = &outputs[..] else { panic!("{outputs:?}") };
    let revision = Revision(2);
    let outputs = step(Input::Committed { ticket: *ticket, result: Ok(revision) });
    assert_matches!(outputs[..], [Output::Answer { result: Ok(_), .. }], "{outputs:?}");

    assert!(step(Input::Asked { ticket: Ticket(2), command: Box::new(Command::Resume) }).is_empty());
    assert!(step(Input::Changed { changes: Vec::new(), revision: Revision(1) }).is_empty());

    let stored = |change: &Change| {
        let Change::Put(record) = change else { panic!("a pause deletes nothing") };
        StoreChange { key: change.key().to_string(), value: Some(record.to_json().into()), revision }
    };
    let outputs = step(Input::Changed { changes: transaction.changes.iter().map(stored).collect(), revision });
    assert_matches!(outputs[..], [Output::Commit { .. }], "{outputs:?}");
}
