"""A script with its run-files. Unlike sh_binary, it needs no further repositories."""

def _script(context):
    context.actions.expand_template(
        template = context.file.src,
        output = context.outputs.executable,
        substitutions = {},
        is_executable = True,
    )
    return [DefaultInfo(runfiles = context.runfiles(context.files.data))]

script = rule(
    implementation = _script,
    executable = True,
    attrs = {
        "src": attr.label(allow_single_file = True),
        "data": attr.label_list(allow_files = True),
    },
)
