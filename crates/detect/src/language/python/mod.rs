//! Python. uv installs the dependencies of every kind of project into `/app/.venv`, with their byte code.

mod frameworks;
mod project;

pub(crate) use frameworks::manage_script;
pub(super) use frameworks::{start, start_script};
pub(crate) use project::Project;

use crate::commands::Usage;
use crate::source::{file_name, folder_of};
use crate::start::in_folder;
use crate::version::Runtime;
use crate::{BuildPlan, DetectError, InstallInputs, Package, Source, Step};
use project::Manager;

/// Python runs this line of a `.pth` file at each start.
const HIDE_DEBUG_PAGES: &str = r#"import sys; sys.path.append("/app/.regrow-bin"); import regrow_debug_pages"#;
const PYTHON: Runtime = Runtime {
    package: "python",
    program: "python3",
    tool_names: &["python"],
    version_files: &[".python-version", "runtime.txt"],
    default_series: &[3, 12],
};
/// Dependencies, and the packages with the libraries or programs that they need.
const LIBRARIES: [(&str, &str); 6] = [
    ("psycopg", "libpq"),
    ("psycopg2", "libpq"),
    ("mysqlclient", "mariadb-connector-c"),
    ("pdf2image", "poppler"),
    ("pydub", "ffmpeg"),
    ("python-magic", "libmagic"),
];
/// Words of a command, and the dependencies that are installed for them if the app lacks those.
const SERVERS: [(&str, &str); 3] =
    [("gunicorn", "gunicorn"), ("uvicorn", "uvicorn"), (frameworks::DJANGO_LOADER, "whitenoise")];
/// uv and PDM read none of pip's variables.
const PIP_VARIABLES: [(&str, &str); 4] = [
    ("PIP_INDEX_URL", "PDM_PYPI_URL"),
    ("PIP_INDEX_URL", "UV_INDEX_URL"),
    ("PIP_EXTRA_INDEX_URL", "UV_EXTRA_INDEX_URL"),
    ("PIP_TRUSTED_HOST", "UV_INSECURE_HOST"),
];

pub(super) fn plan(source: &Source<'_>, usage: &Usage, plan: &mut BuildPlan) -> Result<(), DetectError> {
    let project = Project::read(source);
    if project.manager.is_none() && !usage.names_any(&["python", "python3"]) {
        return Ok(());
    }
    plan.add_to_runtime(PYTHON.package(source, project.declared_version())?);
    plan.export("PYTHONUNBUFFERED=1");
    let Some(manager) = project.manager.filter(|_| usage.installs) else { return Ok(()) };
    plan.export(r#"VIRTUAL_ENV=/app/.venv PATH="/app/.venv/bin:$PATH" UV_PYTHON=/app/.venv/bin/python UV_NO_SYNC=1"#);
    plan.export("UV_PYTHON_DOWNLOADS=never UV_COMPILE_BYTECODE=1 UV_LINK_MODE=copy");
    plan.exports
        .extend(PIP_VARIABLES.map(|(of_pip, other)| format!(r#"[ -z "${of_pip}" ] || export {other}="${of_pip}""#)));
    if settings_files(source).any(|path| source.code(path).contains("DYNO")) {
        // Such settings read the URL only on Heroku, and use an SQLite file elsewhere.
        plan.exports.push(r#"[ -z "${DATABASE_URL-}" ] || export DYNO="${DYNO:-web}""#.to_owned());
    }
    let needed =
        LIBRARIES.iter().filter(|(name, _)| project.depends_on(name) && !project.depends_on(&format!("{name}-binary")));
    needed.for_each(|(_, library)| plan.add_to_runtime(Package::any(library)));
    if usage.names("uv") {
        plan.add_to_runtime(Package::any("uv"));
    }

    plan.install.add_tool(Package::any("uv"));
    if project.needs_git() {
        plan.install.add_tool(Package::any("git"));
    }
    plan.install_inputs.add(project.files.iter().map(String::as_str));
    plan.install.run("uv venv --quiet --allow-existing --python /runtime/bin/python3 .venv");
    if project.has_local_dependencies() || source.has("bin/pre_compile") {
        plan.install_inputs = InstallInputs::All;
    }
    if source.has("bin/pre_compile") {
        plan.install.run("chmod +x bin/pre_compile && bin/pre_compile");
    }
    plan.install.run(manager.install_command());
    // This leaves a server that the app has installed at its version.
    for (_, server) in SERVERS.iter().filter(|(word, _)| usage.names(word)) {
        plan.install.run(format!("uv pip install --quiet {server}"));
    }
    // Many older libraries import `pkg_resources`, which later versions lack.
    if matches!(manager, Manager::Pip(_)) && !project.depends_on("setuptools") {
        plan.install.steps.push(Step {
            command: "! grep -rqsE --include='*.py' '^(import|from) pkg_resources' .venv/lib || uv pip install --quiet 'setuptools<81'".to_owned(),
            warning: Some("a dependency imports `pkg_resources`, which is not installed".to_owned()),
        });
    }
    for runner in ["poetry", "pipenv", "pdm"].into_iter().filter(|runner| usage.names(runner)) {
        plan.install
            .run(format!("[ -e .venv/bin/{runner} ] || ln -s ../../.regrow-bin/regrow-venv-run .venv/bin/{runner}"));
    }
    if manage_script(source).is_some() {
        plan.install.run(format!(
            "for site in .venv/lib/*/site-packages; do echo '{HIDE_DEBUG_PAGES}' >$site/regrow.pth; done"
        ));
    }
    add_build(source, usage, &project, plan);
    Ok(())
}

/// The files that may be Django's settings.
pub(crate) fn settings_files<'a>(source: &Source<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let modules = source.find(|name| name.ends_with(".py")).into_iter();
    modules.filter(|path| path.contains("settings") || path.contains("conf"))
}

fn add_build(source: &Source<'_>, usage: &Usage, project: &Project<'_>, plan: &mut BuildPlan) {
    if project.is_package() {
        plan.build.add_tool(Package::any("uv"));
        plan.build.run("UV_COMPILE_BYTECODE=0 uv pip install --no-deps --editable .");
    }
    if let Some(script) = manage_script(source).filter(|_| !usage.has_own_build)
        && settings_files(source)
            .map(|path| source.code(path))
            .any(|code| code.contains("STATIC_ROOT") || code.contains("heroku"))
    {
        let collect = in_folder(folder_of(script), &format!("python {} collectstatic --noinput", file_name(script)));
        let advice = "set the variables that the settings need, or DISABLE_COLLECTSTATIC=1";
        plan.build.run(format!(r#"[ "${{DISABLE_COLLECTSTATIC:-0}}" != 0 ] || ({collect}) || ! echo '{advice}'"#));
    }
    if source.has("bin/post_compile") {
        plan.build.run("chmod +x bin/post_compile && bin/post_compile");
    }
}
