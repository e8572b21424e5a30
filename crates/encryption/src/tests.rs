//! Files against a model, and the real engine on a disk that fails at each step of a conversion.

use crate::file::EncryptedFile;
use crate::{EncryptedDisk, Key, MasterKeySource, MasterKeys};
use regrow_store::disk::sim::{Fault, Random, SimDisk};
use regrow_store::disk::{Disk, DiskFile};
use regrow_store::{Engine, Options, PutRequest, RangeRequest, Store};
use std::sync::Arc;

fn masters(keys: &[&Key]) -> MasterKeys {
    let lines: Vec<String> = keys.iter().map(|key| format!("echo {}", key.to_text().expose())).collect();
    MasterKeys::new(MasterKeySource::Command(lines.join("; ")))
}

fn open(sim: &SimDisk, masters: &MasterKeys) -> (Arc<EncryptedDisk>, Engine) {
    let disk = Arc::new(EncryptedDisk::new(Arc::new(sim.clone()), masters).expect("its key opens"));
    (
        disk.clone(),
        Engine::open_on(disk, Options { segment_bytes: 4096, ..Options::default() }).expect("the store opens"),
    )
}

fn has_plain_text(sim: &SimDisk) -> bool {
    let files = sim.list().expect("a list").into_iter().filter_map(|name| sim.bytes(&name));
    files.into_iter().any(|bytes| bytes.windows(7).any(|window| window == b"private"))
}

#[test]
fn a_value_opens_only_with_its_key_and_purpose() {
    let key = Key::generate();
    let sealed = key.seal("db", b"value");
    assert_eq!(key.open("db", &sealed).as_deref(), Some(&b"value"[..]));
    assert_eq!((key.open("api", &sealed), Key::generate().open("db", &sealed)), (None, None));
    assert_ne!(key.seal("db", b"value"), sealed);
}

#[test]
fn a_file_reads_what_was_written_and_notices_a_flipped_bit() {
    let (sim, key, mut random, mut model) = (SimDisk::default(), Key::generate(), Random::new(1), Vec::new());
    let inner = sim.create("file").expect("created");
    let mut file = EncryptedFile::create(inner.clone(), &key).expect("created");
    for round in 0..500_u32 {
        let (offset, length) = (random.below(model.len() as u64 + 600) as usize, 1 + random.below(1_500) as usize);
        model.resize(model.len().max(offset + length), 0);
        model[offset..][..length].fill(round as u8);
        file.write_at(&model[offset..][..length], offset as u64).expect("written");
        file = EncryptedFile::open(inner.clone(), inner.len().expect("a length"), &key).expect("opened");
        let from = random.below(model.len() as u64);
        let mut read = vec![0; (file.len().expect("a length") - from) as usize];
        file.read_at(&mut read, from).expect("read");
        assert_eq!(read, model[from as usize..], "round {round}");
    }
    file.sync().expect("synced");
    sim.flip("file", 1_100, 3);
    assert_eq!(file.read_at(&mut model, 0).expect_err("damaged").to_string(), "it is damaged at byte 1024");
}

/// Writes go on while the store is encrypted, gets another master key, and is decrypted. The disk fails at each
/// operation in turn, and then loses power.
#[tokio::test]
async fn no_acknowledged_write_is_lost_at_any_step() {
    let (old, new) = (Key::generate(), Key::generate());
    let masters = masters(&[&new, &old]);
    for (fault, step) in [Fault::PowerLoss, Fault::Error, Fault::NoSpace(3)]
        .into_iter()
        .flat_map(|fault| (0..STEPS).map(move |step| (fault, step)))
    {
        let sim = SimDisk::default();
        let (disk, engine) = open(&sim, &masters);
        let (before, mut acknowledged) = (sim.operations(), Vec::new());
        sim.fail_after(step, fault);
        for (phase, master) in [None, Some(old.clone()), Some(new.clone()), None].into_iter().enumerate() {
            let disk = disk.clone();
            let conversion = std::thread::spawn(move || disk.convert(master.as_ref()));
            for key in (0..6).map(|number| format!("private-{phase}-{number}")) {
                acknowledged.extend(engine.put(PutRequest::new(key.clone(), key.repeat(40))).await.ok().map(|_| key));
            }
            let _ = conversion.join().expect("no panic");
        }
        assert!(step + 1 < STEPS || sim.operations() - before < STEPS, "later steps were not tried");
        let crashed = sim.after_crash(&mut Random::new(step));
        let (disk, engine) = open(&crashed, &masters);
        disk.convert(Some(&new)).expect("it continues");
        assert!(disk.is_under(Some(&new.id())) && !has_plain_text(&crashed), "{fault:?} at {step}");
        for key in acknowledged {
            let found = engine.range(RangeRequest::key(key.clone())).await.expect("read").kvs.pop();
            assert_eq!(found.map(|found| found.value), Some(key.repeat(40).into()), "{fault:?} at {step}");
        }
    }
}

/// More operations of the disk than that test needs.
const STEPS: u64 = 260;
