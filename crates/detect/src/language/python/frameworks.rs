//! How Django, Flask, FastAPI and plain scripts start.

use super::Project;
use crate::language::Detected;
use crate::source::{file_name, folder_of, path_in, regex};
use crate::{DetectError, Source, Start};
use regrow_text::shell::word;

/// The function in `scripts/regrow_django.py`.
pub(super) const DJANGO_LOADER: &str = "regrow_django:load";

/// Only the proxy reaches the port, so its headers are trusted.
const GUNICORN: &str = r#"gunicorn --bind "$ADDRESS:$PORT" --threads 4 --forwarded-allow-ips '*'"#;
const UVICORN: &str = r#"uvicorn --host "$ADDRESS" --port "$PORT" --forwarded-allow-ips '*'"#;
/// The dependency, the framework's name, the calls that create its app, and its server.
const FRAMEWORKS: [(&str, &str, &str, &str); 7] = [
    ("fastapi", "FastAPI", "FastAPI", UVICORN),
    ("python-fasthtml", "FastHTML", "FastHTML|fast_app", UVICORN),
    ("litestar", "Litestar", "Litestar", UVICORN),
    ("quart", "Quart", "Quart", UVICORN),
    ("flask", "Flask", "Flask", GUNICORN),
    ("starlette", "Starlette", "Starlette", UVICORN),
    ("bottle", "Bottle", "Bottle", GUNICORN),
];
const ENTRY_FILES: [&str; 8] =
    ["wsgi.py", "asgi.py", "main.py", "app.py", "server.py", "application.py", "run.py", "bot.py"];
const FACTORY: &str = "(?:create|make|get)_app(?:lication)?";

pub(crate) fn start(source: &Source<'_>) -> Detected {
    let project = Project::read(source);
    if project.manager.is_none() {
        return match manage_script(source) {
            Some(_) => Err(DetectError::NoRequirements),
            None => Ok(None),
        };
    }
    let mut used = FRAMEWORKS.iter().filter(|(dependency, ..)| project.depends_on(dependency));
    let with_server = || used.find_map(|(_, framework, calls, server)| of_app_object(source, framework, calls, server));
    let found = of_django(source).or_else(|| of_streamlit(source, &project)).or_else(with_server);
    found.map(Some).ok_or_else(|| {
        DetectError::no_start("Python", "no module creates the app of a known framework", "gunicorn MODULE:app")
    })
}

pub(crate) fn start_script(source: &Source<'_>) -> Detected {
    if let Some(script) = source.first_of(&ENTRY_FILES) {
        let is_web = source.code(script).contains("PORT");
        return Ok(Some(Start { is_web, ..Start::web("Python", script, format!("python3 {script}")) }));
    }
    let project = Project::read(source);
    let [only] = project.commands()[..] else { return Ok(None) };
    Ok(Some(Start { is_web: false, ..Start::web("Python", "the script in pyproject.toml", word(only)) }))
}

/// The path of Django's `manage.py`.
pub(crate) fn manage_script<'a>(source: &Source<'a>) -> Option<&'a str> {
    source.find(|name| name == "manage.py").into_iter().find(|path| source.code(path).contains("django"))
}

fn of_django(source: &Source<'_>) -> Option<Start> {
    let script = manage_script(source)?;
    let prefix = path_in(folder_of(script), "");
    let wsgi = source.find(|name| name == "wsgi.py").into_iter().find_map(|path| path.strip_prefix(&prefix))?;
    let app = word(&format!("{DJANGO_LOADER}({:?})", module_name(wsgi)));
    let settings = source.find(|name| name.ends_with(".py")).into_iter().filter(|path| path.contains("settings"));
    let databases = regex(r"^\s*DATABASES\s*=\s*(\w|\{\s*[^\s}])");
    let has_database = settings.map(|path| source.code(path)).any(|code| databases.is_match(&code));
    let start = Start {
        migration: has_database.then(|| "python manage.py migrate --noinput".to_owned()),
        ..Start::web("Django", script, format!("{GUNICORN} --pythonpath /app/.regrow-bin {app}"))
    };
    Some(start.in_folder(folder_of(script)))
}

fn of_streamlit(source: &Source<'_>, project: &Project<'_>) -> Option<Start> {
    let script =
        source.first_of(&["streamlit_app.py", "app.py", "main.py"]).filter(|_| project.depends_on("streamlit"))?;
    let command =
        format!(r#"streamlit run {script} --server.address "$ADDRESS" --server.port "$PORT" --server.headless true"#);
    source.code(script).contains("streamlit").then(|| Start::web("Streamlit", script, command))
}

/// Finds `app = Flask(…)` or `app = create_app(…)` at the top level of a module, or else such a function.
fn of_app_object(source: &Source<'_>, framework: &'static str, calls: &str, server: &str) -> Option<Start> {
    let mut modules = source.find(|name| name.ends_with(".py") && !name.starts_with("test") && name != "conftest.py");
    modules
        .sort_by_key(|path| ENTRY_FILES.iter().position(|name| *name == file_name(path)).unwrap_or(ENTRY_FILES.len()));
    let search = |pattern: String| {
        let pattern = regex(&pattern);
        modules.iter().find_map(|path| Some((*path, pattern.captures(&source.code(path))?[1].to_owned())))
    };
    let (path, name, flag) = match search(format!(r"^(\w+)(?:[:,][\w ,.]*)? *= *(?:\w+\.)?(?:{calls}|{FACTORY})\(")) {
        Some((path, variable)) => (path, variable, ""),
        None => {
            let (path, function) = search(format!(r"^def ({FACTORY})\(\s*(?:[)*]|[^,)]*=)"))?;
            if server == UVICORN { (path, function, " --factory") } else { (path, format!("{function}()"), "") }
        }
    };
    let (folder, module) = import_root(source, path);
    let app = word(&format!("{}:{name}", module_name(module)));
    Some(Start::web(framework, path, format!("{server}{flag} {app}")).in_folder(folder))
}

/// The folder from which a module is imported, and its path from there.
fn import_root<'a>(source: &Source<'_>, path: &'a str) -> (&'a str, &'a str) {
    let Some((top, inside)) = path.split_once('/') else { return ("", path) };
    let code = source.code(path);
    let imports_by_top = code.contains(&format!("from {top}")) || code.contains("from .") && !inside.contains('/');
    let imports_sibling = regex(r"^(?:from|import) (\w+)")
        .captures_iter(&code)
        .any(|found| source.has(&format!("{top}/{}.py", &found[1])));
    if imports_by_top || source.has(&path_in(top, "__init__.py")) && !imports_sibling {
        ("", path)
    } else {
        (top, inside)
    }
}

fn module_name(path: &str) -> String {
    path.trim_end_matches(".py").trim_end_matches("/__init__").replace('/', ".")
}
