//! A marked block in somebody else's file. All bytes outside it stay, whatever their encoding.

/// The file with `content` between `# BEGIN NAME` and `# END NAME`, or without that block for `None`.
///
/// A new block goes to the end, or before `Host *` and its comments: ssh takes the first value that it finds.
/// Errors: the marks are damaged, so it is not known which lines are ours.
pub fn replace(file: &[u8], name: &str, content: Option<&str>) -> Result<Vec<u8>, String> {
    if file.contains(&0) {
        return Err("it is binary or UTF-16; save it as UTF-8".to_owned());
    }
    let (mark, file) = file.split_at(if file.starts_with("\u{feff}".as_bytes()) { 3 } else { 0 });
    let lines: Vec<&[u8]> = file.split_inclusive(|byte| *byte == b'\n').collect();
    let (begin, end) = (format!("# BEGIN {name}"), format!("# END {name}"));
    let places =
        |mark: &str| (0..lines.len()).filter(|at| lines[*at].trim_ascii() == mark.as_bytes()).collect::<Vec<_>>();
    let (from, to) = match (&places(&begin)[..], &places(&end)[..]) {
        ([], []) => (new_place(&lines), new_place(&lines)),
        ([from], [to]) if from < to => (*from, to + 1),
        _ => return Err(format!("it must have one line `{begin}` before one line `{end}`, or neither")),
    };
    let gap = if lines[..from].last().is_some_and(|line| !line.ends_with(b"\n")) { "\n" } else { "" };
    let block = content.map(|it| format!("{gap}{begin}\n# Regrow replaces the lines of this block.\n{it}{end}\n"));
    Ok([mark, &lines[..from].concat(), block.unwrap_or_default().as_bytes(), &lines[to..].concat()].concat())
}

/// Never inside another block.
fn new_place(lines: &[&[u8]]) -> usize {
    let (mut is_inside, mut place) = (false, 0);
    for (at, line) in lines.iter().enumerate() {
        let line = String::from_utf8_lossy(line).to_lowercase().replace(['=', '"'], " ");
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["host", "*", ..] | ["match", "all"] if !is_inside => return place,
            ["#", mark @ ("begin" | "end"), ..] => is_inside = mark == "begin",
            [first, ..] if first.starts_with('#') => continue,
            _ => {}
        }
        place = at + 1;
    }
    lines.len()
}
