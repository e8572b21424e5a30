//! Needs that many tests share.

use regrow_testing::Need::{self, All, Installed, Program, Root};

/// For [`Hosts`](super::hosts::Hosts).
pub const NAMESPACES: Need = All(&[Root, Program("ip")]);
/// For [`script::run`](super::script::run).
pub const SCRIPT: Need = All(&[NAMESPACES, Program("curl"), Program("jq"), Program("python3")]);
/// For `examples/template`.
pub const WEB: Need = All(&[Program("haproxy"), Program("python3")]);
/// For a real `sshd` and its clients.
pub const SSHD: Need = All(&[Root, Program("sshd"), Program("ssh")]);
/// For a Docker of the test's own, with the image of `scripts/base-image.sh`.
pub const DOCKER: Need = All(&[
    NAMESPACES,
    Program("dockerd"),
    Program("docker"),
    Program("iptables"),
    Program("busybox"),
    Program("python3"),
    Program("redis-server"),
]);
/// For scripts in the environment [`python::CURRENT`](super::python::CURRENT).
pub const PYTHON: Need = Installed(super::python::CURRENT);
/// For scripts in the environment [`python::LEGACY`](super::python::LEGACY).
pub const PYTHON_LEGACY: Need = Installed(super::python::LEGACY);
