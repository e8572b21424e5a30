//! Hides secrets in the output of a command, line by line.

use bytes::Bytes;
use regrow_node::secrets::Mask;

/// The rest of a longer line is left out, because a secret could lie across a cut.
const LINE_BYTES_MAX: usize = 1 << 20;

/// One stream of output.
pub(crate) struct MaskedLines<'a> {
    mask: &'a Mask,
    line: Vec<u8>,
    is_cut: bool,
}

impl MaskedLines<'_> {
    pub(crate) fn new(mask: &Mask) -> MaskedLines<'_> {
        MaskedLines { mask, line: Vec::new(), is_cut: false }
    }

    /// The lines that these bytes complete.
    pub(crate) fn add(&mut self, bytes: Bytes) -> Bytes {
        if self.mask.is_idle() {
            return bytes;
        }
        let mut done = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let text = piece.strip_suffix(b"\n");
            let (new, room) = (text.unwrap_or(piece), LINE_BYTES_MAX - self.line.len());
            self.is_cut |= new.len() > room;
            self.line.extend_from_slice(&new[..new.len().min(room)]);
            if text.is_some() {
                done.extend_from_slice(&self.rest());
                done.push(b'\n');
            }
        }
        done.into()
    }

    /// The line that has no end.
    pub(crate) fn rest(&mut self) -> Bytes {
        let text = String::from_utf8_lossy(&std::mem::take(&mut self.line)).into_owned();
        if text.is_empty() {
            return Bytes::new();
        }
        self.mask.look(text.as_bytes()).masked(text, std::mem::take(&mut self.is_cut)).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use regrow_text::Secret;

    #[test]
    fn no_cut_shows_a_secret() {
        let mask = Mask::new([&Secret::new("correct-horse-battery".to_owned())]);
        let long = format!("{}correct-horse-battery\nnext", "x".repeat(LINE_BYTES_MAX - 15));
        for (text, cut, end) in [("a correct-horse-battery\n\nb", 3, "a ***\n\nb"), (&long, 4_096, "xx***\nnext")] {
            let mut lines = MaskedLines::new(&mask);
            let mut shown: Vec<Bytes> = text.as_bytes().chunks(cut).map(|it| lines.add(it.to_vec().into())).collect();
            shown.push(lines.rest());
            assert!(shown.concat().ends_with(end.as_bytes()), "{end:?}");
        }
    }
}
