//! Queries, crashes, limits and cursors, on real files.

use regrow_logs::ship::{Clashes, Counts, Encoder, Outbox, Protocol, Reply, Verdict};
use regrow_logs::{Archive, Found, Line, Lines, Positions, Query, Retention, Search, Source};
use std::fs;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

const HOUR: u64 = 3_600_000;

struct Node {
    folder: tempfile::TempDir,
    archive: Arc<Archive>,
}

impl Node {
    fn new() -> Node {
        let folder = tempfile::tempdir().unwrap();
        Node { archive: Archive::open(folder.path().into()).unwrap().into(), folder }
    }

    fn restart(&mut self) {
        self.archive = Archive::open(self.folder.path().into()).unwrap().into();
    }

    /// The time is also the checkpoint.
    fn append(&self, instance: &str, time: u64, text: &str) {
        let mut lines = Lines::default();
        lines.push(Line { time, text, ..Line::default() });
        self.archive.log(&Source::Instance(instance.into())).unwrap().append(&lines, time.into()).unwrap();
    }

    fn seal(&self) {
        self.archive.expire(&[].into(), 2 * HOUR).unwrap();
    }

    /// A chunk with `{"n":N}` at each time N.
    fn chunk(&self, instance: &str, times: Range<u64>) {
        times.for_each(|time| self.append(instance, time, &format!(r#"{{"n":{time}}}"#)));
        self.seal();
    }

    fn run(&self, search: Search) -> (Found, Option<String>) {
        search.run(&self.archive.logs(|_| true), &mut Positions::new())
    }

    fn times(&self, search: Search) -> Vec<u64> {
        let (found, problem) = self.run(search);
        assert_eq!(problem, None);
        found.hits.iter().map(|hit| hit.time).collect()
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join("instance.web-0").join(name)
    }

    /// A chunk, and where its lines end: before the header of the frame with its counts.
    fn read_chunk(&self, name: &str) -> (Vec<u8>, usize) {
        let content = fs::read(self.file(name)).unwrap();
        let end = memchr::memmem::rfind(&content, br#"{"lines":"#).unwrap() - 8;
        (content, end)
    }

    fn damage_lines(&self, name: &str) {
        let (mut content, end) = self.read_chunk(name);
        content[end - 1] ^= 1;
        fs::write(self.file(name), content).unwrap();
    }

    fn cut_last_byte(&self, name: &str) {
        let content = fs::read(self.file(name)).unwrap();
        fs::write(self.file(name), &content[..content.len() - 1]).unwrap();
    }
}

fn encoder(protocol: Protocol) -> Encoder {
    Encoder { protocol, cluster: "shop".into(), node: "n1".into(), clashes: Clashes::default() }
}

fn search(query: &str) -> Search {
    let (query, deadline) = (Query::parse(query, None).unwrap(), Instant::now() + Duration::from_secs(600));
    Search { node: "n1".into(), query, times: 0..u64::MAX, limit: 100, step: None, grouping: None, deadline }
}

/// Shows what each term means, and that neither prefilters nor indexes hide a match, however its JSON is written.
#[test]
fn queries() {
    let many_keys: String = (0..70).map(|key| format!(r#""k{key}":1,"#)).collect();
    let lines = [
        r#"{"status":200,"path":"/api/cart","user":{"id":9007199254740993},"ok":true}"#,
        r#"{ "status" : 5.03e2, "path" : "\/api\/cart", "user.id": 7 }"#,
        r#"{"status":"500","path":"/","city":"Saarbr\u00fccken","gr\u00f6\u00dfe":-0.5}"#,
        r#"{"upstream":{"status":502},"note":"say \"hello\""}"#,
        "panic!\t\"status\":500 timed out",
        &format!(r#"{{{many_keys}"late":3}}"#),
    ];
    let cases: &[(&str, &[u64])] = &[
        ("status>=500", &[2, 1]),
        ("status>500", &[1]),
        ("status<=200", &[0]),
        (r#"status>=500 path~"^/api""#, &[1]),
        ("status=500", &[2]),
        ("status!=500", &[5, 4, 3, 1, 0]),
        (r"path!~^/\w+ status>0", &[2]),
        ("path=/api/cart", &[1, 0]),
        ("path~cart$ status~^2", &[0]),
        ("path=/api", &[]),
        ("upstream.status=502", &[3]),
        ("user.id>0", &[1, 0]),
        ("user.id=9007199254740992", &[]),
        ("ok=true", &[0]),
        ("city=Saarbrücken größe<0", &[2]),
        (r#"note="say \"hello\"""#, &[3]),
        ("late>2", &[5]),
        (r#""timed out" panic!"#, &[4]),
        ("!statu", &[5]),
        ("~(?i)^PANIC _stream=stdout", &[4]),
        ("stdout", &[]),
    ];
    check_queries(&lines, cases);
}

#[test]
fn logfmt_and_coloured_lines_have_fields() {
    let lines = [
        r#"level=error msg="no \"stock\" status=1" http.status=503 user="#,
        "12:00 \x1b[31mERR\x1b[0m paid \x1b[36mlevel=\x1b[0mwarning \x1b[36mstatus=\x1b[0m500",
        "GET /cart?status=502&level=error",
        "\x1b[1m{\"level\":\x1b[32m\"error\"\x1b[0m}",
    ];
    let cases: &[(&str, &[u64])] = &[
        ("level=error", &[3, 0]),
        ("level!=error", &[2, 1]),
        ("level=warning status>=500", &[1]),
        ("status>0", &[1]),
        (r#"http.status>500 msg~"^no \"" user="""#, &[0]),
        (r#""ERR paid""#, &[1]),
        ("31m", &[]),
    ];
    check_queries(&lines, cases);
}

/// Each query finds the lines at these positions: in a head, in chunks, and by their counts.
fn check_queries(lines: &[&str], cases: &[(&str, &[u64])]) {
    let (head, chunks) = (Node::new(), Node::new());
    for (time, line) in (0..).zip(lines) {
        head.append("web-0", time, line);
        chunks.append("web-0", time, line);
        chunks.seal();
    }
    for (query, expected) in cases {
        assert_eq!([head.times(search(query)), chunks.times(search(query))], [*expected; 2], "{query}");
        let (found, _) = chunks.run(Search { limit: 0, step: 1.try_into().ok(), ..search(query) });
        assert!(found.histogram.keys().rev().eq(*expected), "{query}: {found:?}");
    }
}

#[test]
fn counts_of_a_chunk_agree_with_a_scan() {
    const CHUNK: &str = "000000000000-24-1-4.chunk";
    let node = Node::new();
    (0..20).for_each(|n| node.append("web-0", 1, &format!(r#"{{"level":"info","n":{n}}}"#)));
    let odd = [r#"{"level":"info","level":"warn"}"#, r#"{"level":"info", cut"#, r#"{ "level" : "info" }"#, "info"];
    odd.into_iter().for_each(|line| node.append("web-0", 4, line));
    node.seal();
    let count = |search| {
        node.run(Search { limit: 0, step: 10.try_into().ok(), ..search }).0.histogram.into_values().sum::<u64>()
    };
    let counts =
        || ["", "level=info", "level!=info", "level~n level!=info", "n>=5", "level=info n<2"].map(search).map(count);
    assert_eq!(counts(), [24, 21, 3, 1, 15, 2]);
    assert_eq!([0..4, 2..9].map(|times| count(Search { times, ..search("") })), [20, 4]);
    let (content, end) = node.read_chunk(CHUNK);
    node.damage_lines(CHUNK);
    assert_eq!(counts(), [24, 21, 3, 1, 0, 0], "only the last two need the lines");
    fs::write(node.file(CHUNK), &content[..end]).unwrap();
    assert_eq!(counts(), [24, 21, 3, 1, 15, 2], "an older chunk has no counts");
}

#[test]
fn wrong_queries_are_explained() {
    for (query, expected) in [
        ("status >= 500", "`>=` is incomplete"),
        ("status=", "`status=` is incomplete"),
        ("status==500", "`==` is not an operator"),
        ("status>high", "`high` is not a number"),
        ("a OR b", "`OR` is not supported"),
        ("path~(", "`(` cannot be searched for"),
        (r#"a="b\""#, "is not closed"),
        (&"a ".repeat(33), "32 terms"),
        (&format!("~{}", "a|".repeat(1 << 20)), "may have 65536 bytes"),
    ] {
        let error = Query::parse(query, None).unwrap_err().to_string();
        assert!(error.contains(expected), "{query}: {error}");
    }
}

#[test]
fn limits_times_histograms_and_deadlines() {
    let node = Node::new();
    [("web-0", 0..10), ("web-0", 10..20), ("web-1", 5..19)].into_iter().for_each(|(id, times)| node.chunk(id, times));
    assert_eq!(node.times(Search { limit: 4, ..search("") }), [19, 18, 18, 17]);
    assert_eq!(node.times(Search { times: 9..11, ..search("") }), [10, 10, 9, 9]);
    let (found, _) = node.run(Search { limit: 1, step: 10.try_into().ok(), ..search("n>0") });
    assert_eq!((found.histogram, found.has_more), ([(0, 14), (10, 19)].into(), true));
    assert!(node.run(Search { deadline: Instant::now(), ..search("") }).1.unwrap().contains("time limit"));
}

#[test]
fn a_histogram_counts_lines_that_are_out_of_order() {
    let node = Node::new();
    [10, 19, 20, 19, 9, 10, 45].into_iter().for_each(|time| node.append("web-0", time, "line"));
    let (found, _) = node.run(Search { limit: 0, step: 10.try_into().ok(), ..search("") });
    assert_eq!((found.histogram, found.hits), ([(0, 1), (10, 4), (20, 1), (40, 1)].into(), Vec::new()));
}

/// Shows that damage is reported and hides no other chunk, and by that which searches never decompress the chunk.
#[test]
fn indexes_skip_chunks() {
    let node = Node::new();
    node.chunk("web-0", 1000..1010);
    node.chunk("web-0", 2000..2001);
    node.damage_lines("000000000000-10-1000-1009.chunk");
    for skipping in [search("n>1009"), search("n=2000"), Search { times: 1010..3000, ..search("") }] {
        assert_eq!(node.times(skipping), [2000]);
    }
    let (found, problem) = node.run(search("n>=1009"));
    assert_eq!((found.hits.len(), &*problem.unwrap()), (1, "cannot read lines 0..10 of web-0: the file is damaged"));
}

/// Shows that a crash in an append takes its checkpoint back too, and that one during compression doubles nothing.
#[test]
fn crashes() {
    let mut node = Node::new();
    (1..=2).for_each(|time| node.append("web-0", time, "line"));
    node.cut_last_byte("head");
    node.restart();
    assert_eq!(node.archive.logs(|_| true)[0].1.checkpoint(), 1);
    let head = fs::read(node.file("head")).unwrap();
    node.seal();
    fs::write(node.file("head"), head).unwrap();
    node.restart();
    node.chunk("web-0", 3..4);
    assert_eq!(node.times(search("")), [3, 1]);
}

/// Shows that a group's oldest lines go first and are counted, and that its limits outlast it.
#[test]
fn retention() {
    let mut node = Node::new();
    [("db-0", 0..1), ("web-1", 1..4), ("web-0", 4..6)].into_iter().for_each(|(id, times)| node.chunk(id, times));
    let usage = |node: &Node| node.archive.usage()["group/web"];
    let retention = Retention { bytes: usage(&node).bytes - 1, age: Duration::from_secs(60) };
    node.archive.expire(&[("group/web".into(), retention)].into(), 10).unwrap();
    assert_eq!((node.times(search("")), usage(&node).dropped), (vec![5, 4, 0], 3));
    node.restart();
    node.archive.expire(&[].into(), HOUR).unwrap();
    assert_eq!((node.times(search("")), usage(&node).dropped), (vec![0], 5));
}

/// Shows that each line is counted once: shipped, refused, expired or damaged. Every batch is read by a new outbox.
#[test]
fn an_outbox_accounts_for_every_line() {
    let node = Node::new();
    let outbox = || Outbox::open(node.archive.clone(), "central", Some(vec!["web".into()])).unwrap();
    outbox();
    [("db-0", 50..60), ("web-0", 0..3), ("web-0", 50..52)].into_iter().for_each(|(id, times)| node.chunk(id, times));
    node.damage_lines("000000000003-2-50-51.chunk");
    node.append("web-0", 60, &vec!["x".repeat(100_000); 30].join("\n"));
    node.append("web-1", 60, "good\npoison\ngood");
    node.archive.expire(&[].into(), 7 * 24 * HOUR + 10).unwrap();
    assert_eq!(outbox().counts(), Counts { shipped: 0, refused: 0, dropped: 3, pending: 35 });
    while let Some(mut batch) = outbox().read(&encoder(Protocol::Syslog), HOUR).unwrap() {
        assert!(batch.delivery.settle(Reply::Each(Vec::new())).is_err());
        while let Some(request) = batch.delivery.request() {
            let is_bad = request.iter().any(|document| document.body.ends_with("poison"));
            let verdict = if is_bad { Verdict::Refused("no".into()) } else { Verdict::Accepted };
            batch.delivery.settle(Reply::All(verdict)).unwrap();
        }
        outbox().commit(&batch).unwrap();
    }
    assert_eq!(outbox().counts(), Counts { shipped: 32, refused: 1, dropped: 5, pending: 0 });
}

#[test]
fn the_index_of_an_earlier_release_hides_no_logfmt() {
    const CHUNK: &str = "000000000000-1-1-1.chunk";
    let node = Node::new();
    node.append("web-0", 1, "status=503");
    node.seal();
    let (content, _) = node.read_chunk(CHUNK);
    let after_ranges = memchr::memmem::find(&content, b"]}").unwrap() + 2;
    let no_ranges = [&2u32.to_le_bytes()[..], &crc32fast::hash(b"{}").to_le_bytes(), b"{}"].concat();
    fs::write(node.file(CHUNK), [&no_ranges, &content[after_ranges..]].concat()).unwrap();
    assert_eq!(node.times(search("status>500")), [1]);
}

#[test]
fn context_has_whole_traces_and_crosses_chunks() {
    let node = Node::new();
    node.append("web-0", 1, "a\nb\nError\n\tat one");
    node.seal();
    node.append("web-0", 2, "\tat two\nc\nd\ne\nf\nlast");
    let shown = |query, width| {
        let (found, _) = node.run(search(query));
        let context = search(query).context(&node.archive.logs(|_| true), &found.hits, width).unwrap();
        let numbers = found.passages(&context).into_iter().map(|lines| lines.iter().map(|it| it.0.number).collect());
        numbers.collect::<Vec<Vec<u64>>>()
    };
    assert_eq!(shown("two", 0), [[2, 3, 4]]);
    assert_eq!(shown("~one|last", 1), [&[8, 9][..], &[1, 2, 3, 4, 5]]);
    assert_eq!(shown("~^[df]$", 1), [[5, 6, 7, 8, 9]]);
}

#[test]
fn a_trace_is_shipped_when_it_is_whole() {
    let node = Node::new();
    node.append("web-0", 1, "Error\n\tat one");
    let (outbox, encoder) =
        (Outbox::open(node.archive.clone(), "central", None).unwrap(), encoder(Protocol::Elasticsearch));
    assert!(outbox.read(&encoder, 500).unwrap().is_none());
    node.seal();
    node.append("web-0", 600, "\tat two");
    let mut batch = outbox.read(&encoder, HOUR).unwrap().unwrap();
    let [document] = batch.delivery.request().unwrap() else { panic!("one document") };
    assert!(document.body.ends_with(r#""message":"Error\n\tat one\n\tat two","sequence":0}"#), "{document:?}");
    batch.delivery.settle(Reply::All(Verdict::Accepted)).unwrap();
    outbox.commit(&batch).unwrap();
    assert_eq!(outbox.counts(), Counts { shipped: 3, ..Counts::default() });
}

/// The server takes 1,000 lines at once, and none of the first 3,000.
#[test]
fn lokis_limits_cost_few_requests_and_no_good_line() {
    let node = Node::new();
    (0..400).for_each(|time| node.append("web-0", time, &[if time < 300 { "old" } else { "new" }; 10].join("\n")));
    let (outbox, mut requests) = (Outbox::open(node.archive.clone(), "central", None).unwrap(), 0);
    let mut batch = outbox.read(&encoder(Protocol::Loki), HOUR).unwrap().unwrap();
    while let Some(request) = batch.delivery.request() {
        requests += 1;
        let (status, text) = match requests {
            1 => (260, "ingestion blocked for user"),
            100 => panic!("too many requests"),
            _ if request.len() > 1_000 => (429, "Ingestion rate limit exceeded for user"),
            _ if request.iter().any(|it| it.body.contains("old")) => (400, "entry has timestamp too old"),
            _ => (204, ""),
        };
        let settled = batch.delivery.settle(Protocol::Loki.reply(&[], status, text.as_bytes(), text.into(), 0));
        assert_eq!(settled.is_err(), matches!(status, 260 | 429));
    }
    outbox.commit(&batch).unwrap();
    assert_eq!(outbox.counts(), Counts { shipped: 1_000, refused: 3_000, ..Counts::default() });
}
