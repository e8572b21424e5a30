//! A commit in the try's folder, for the steps that follow.

use super::process::Ended;
use super::{TaskResult, Try, folder};
use regrow_model::run::ExecTask;
use regrow_model::spec::Checkout;
use std::path::PathBuf;

impl Try<'_> {
    pub(super) async fn checkout(&self, task: &Checkout) -> TaskResult {
        let path = self.checkout_folder();
        let _ = std::fs::remove_dir_all(&path);
        if let Err(error) = folder::make_for_all(&path) {
            return TaskResult::refused(error.text);
        }
        // As for git, a colon before the first slash makes it a URL.
        let is_url = task.git.split('/').next().is_some_and(|front| front.contains(':'));
        let repository = if is_url { task.git.clone() } else { self.path(&task.git).display().to_string() };
        let git = async |words: &[&str]| {
            let command = ["git"].iter().chain(words).map(|word| (*word).to_owned()).collect();
            let environment = [("GIT_TERMINAL_PROMPT".to_owned(), "0".to_owned())].into();
            self.exec(&ExecTask { command, directory: None, environment }).await
        };
        let fetch = ["fetch", "--quiet", "--depth=1", "--", &repository, &task.commit];
        for words in [&["init", "--quiet"][..], &fetch, &["checkout", "--quiet", "--detach", "FETCH_HEAD"]] {
            let mut result = git(words).await;
            match result.ended {
                Ended::Exited { code: 0, .. } => continue,
                Ended::Exited { .. } => result.why = Some(format!("cannot check out {} of {}", task.commit, task.git)),
                _ => {}
            }
            return result;
        }
        git(&["log", "-1", "--no-show-signature", "--format=%H %s"]).await
    }

    /// Where commands run: in the checkout if a step has made one, else in the spec's folder.
    pub(super) fn working_folder(&self) -> PathBuf {
        Some(self.checkout_folder()).filter(|path| path.is_dir()).unwrap_or_else(|| self.run.order.root.clone().into())
    }

    fn checkout_folder(&self) -> PathBuf {
        self.folder.join("checkout")
    }
}
