//! Java with Maven or Gradle.

use super::Detected;
use crate::commands::Usage;
use crate::source::capture;
use crate::version::Runtime;
use crate::{BuildPlan, Declared, DetectError, Package, Source, Start};

const JAVA: Runtime = Runtime {
    package: "openjdk",
    program: "java",
    tool_names: &["java"],
    version_files: &[".java-version"],
    default_series: &[21],
};
const MANIFESTS: [&str; 5] = ["pom.xml", "build.gradle", "build.gradle.kts", "settings.gradle", "settings.gradle.kts"];
/// The largest archive is the one with the dependencies.
const LARGEST_ARCHIVE: &str =
    r#""$(ls -S target/*.[jw]ar */target/*.[jw]ar build/libs/*.[jw]ar */build/libs/*.[jw]ar 2>/dev/null | head -n 1)""#;
const VERSION: &str = r"(?:java\.runtime\.version *= *|<java\.version>|<maven\.compiler\.release>|JavaLanguageVersion\.of\(|jvmToolchain\()(?:1\.)?([0-9]+)";

pub(super) fn start(source: &Source<'_>) -> Detected {
    let Some(manifest) = source.first_of(&MANIFESTS) else { return Ok(None) };
    let archive = match (source.code(manifest).contains("io.quarkus"), manifest) {
        (true, "pom.xml") => "target/quarkus-app/quarkus-run.jar",
        (true, _) => "build/quarkus-app/quarkus-run.jar",
        (false, _) => LARGEST_ARCHIVE,
    };
    Ok(Some(Start::web("Java", manifest, format!("java $JAVA_OPTS -jar {archive}"))))
}

pub(super) fn plan(source: &Source<'_>, usage: &Usage, plan: &mut BuildPlan) -> Result<(), DetectError> {
    let manifest = source.first_of(&MANIFESTS);
    if manifest.is_none() && !usage.names("java") {
        return Ok(());
    }
    let mut files = ["system.properties"].into_iter().chain(source.find(|name| MANIFESTS.contains(&name)));
    let declared = files.find_map(|file| Declared::in_file(file, capture(VERSION, &source.code(file))));
    plan.add_to_runtime(JAVA.package(source, declared)?);
    plan.export(r#"JAVA_HOME="$(realpath -m "$(command -v java)/../..")""#);
    plan.export(r#"SERVER_PORT="$PORT" QUARKUS_HTTP_PORT="$PORT" MICRONAUT_SERVER_PORT="$PORT""#);
    match manifest.filter(|_| usage.installs) {
        None => {}
        Some("pom.xml") => {
            plan.build.add_tool(Package::any("maven"));
            plan.build.run(r#"mvn --batch-mode -Dmaven.repo.local="$XDG_CACHE_HOME/maven" -DskipTests package"#);
        }
        Some(_) => {
            let has_wrapper = source.has("gradle/wrapper/gradle-wrapper.jar");
            if !has_wrapper {
                plan.build.add_tool(Package::any("gradle"));
            }
            let gradle = if has_wrapper { "bash gradlew" } else { "gradle" };
            plan.build.run(format!(r#"GRADLE_USER_HOME="$XDG_CACHE_HOME/gradle" {gradle} --no-daemon assemble"#));
            plan.discarded.insert(".gradle".to_owned());
        }
    }
    Ok(())
}
