//! Verifies the signature of a commit. Only the keys that the deploy names count, not those of the agent's user.

use super::remote::write_lines;
use super::{GitError, Mirror};
use regrow_model::app::ReleaseId as CommitId;
use regrow_model::spec::Signers;
use regrow_node::program::{self, LOCAL_TIMEOUT};
use std::path::Path;

/// The prefixes of ssh key types.
const KEY_TYPES: [&str; 4] = ["ssh-", "ecdsa-", "sk-ssh-", "sk-ecdsa-"];

impl Mirror {
    /// `root`: where the relative paths of `signers` start. The error says why the commit is refused.
    pub(crate) async fn verify(&self, commit: &CommitId, signers: &Signers, root: &Path) -> Result<(), GitError> {
        let object = self.run(&["cat-file", "commit", commit.as_str()], &[]).await?;
        let mut headers = object.split(|byte| *byte == b'\n').take_while(|line| !line.is_empty());
        if !headers.any(|header| header.starts_with(b"gpgsig")) {
            return Err(GitError::Unsigned);
        }
        let private = self.private_folder()?;
        let home = private.path();
        let keys = signers.ssh.as_ref().map(|file| regrow_text::read(&root.join(file))).transpose();
        let keys = keys.map_err(GitError::SshSigners)?.unwrap_or_default();
        write_lines(&home.join("allowed_signers"), &keys.lines().map(with_principal).collect::<String>())?;
        write_lines(&home.join("gpg.conf"), "no-autostart\nno-permission-warning\ntrust-model always")?;
        if let Some(file) = &signers.gpg {
            let mut gpg = program::command("gpg");
            gpg.env("GNUPGHOME", home).args(["--batch", "--quiet", "--import"]).arg(root.join(file));
            program::output(&mut gpg, &[], LOCAL_TIMEOUT).await.map_err(|output| GitError::GpgSigners { output })?;
        }
        let mut git = self.git();
        git.current_dir(home).env("GNUPGHOME", home);
        git.args(["-c", "gpg.ssh.allowedSignersFile=allowed_signers", "-c", "gpg.x509.program=false"]);
        let verified = program::output(git.args(["verify-commit", commit.as_str()]), &[], LOCAL_TIMEOUT).await;
        verified.map(drop).map_err(|output| GitError::OtherSigner { output })
    }
}

/// A line of `allowed_signers` begins with a name, which a line of a `.pub` file lacks.
fn with_principal(line: &str) -> String {
    let is_bare = KEY_TYPES.iter().any(|start| line.trim_start().starts_with(start));
    format!("{}{line}\n", if is_bare { "signer " } else { "" })
}
