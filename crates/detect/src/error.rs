//! Why a folder has no start command or no plan.

/// The user's fault. Each message names the change that helps.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what the variants and their fields are")]
pub enum DetectError {
    #[error(
        "there is no regrow.yaml, Procfile, Dockerfile or compose.yaml, and no file of a known language\n  \
         write a Procfile with a line like `web: ./server --port $PORT`"
    )]
    Unknown,
    #[error("cannot tell how this {language} app starts: {why}\n  write a Procfile with a line like `web: {example}`")]
    NoStart { language: &'static str, why: String, example: String },
    #[error("this Django app does not list its dependencies\n  run `pip freeze >requirements.txt`")]
    NoRequirements,
    #[error("this workspace has several apps: {0}\n  deploy each one from its own folder")]
    SeveralApps(String),
    #[error(
        "only Heroku has its PHP servers\n  write `regrow-php FOLDER` in place of that command; of an .htaccess, it follows only the denials"
    )]
    HerokuPhp,
    #[error("cannot read {file}: {why}")]
    Unreadable { file: String, why: String },
    #[error("{file} asks for {package} {text:?}, which is no version\n  write a number, or a range such as `>=3.1 <4`")]
    BadVersion { file: String, package: String, text: String },
}

impl DetectError {
    pub(crate) fn no_start(language: &'static str, why: impl Into<String>, example: impl Into<String>) -> DetectError {
        DetectError::NoStart { language, why: why.into(), example: example.into() }
    }
}
