//! Sources that do not end, or end in more than fits: each is an error, soon, and never a panic.

use super::cluster::Cluster;
use crate::template;
use regrow_scheduler::world::name;

use proptest::prelude::*;

/// Shows that no error repeats the value of a key, whatever a source does with it: errors are read by people who may not
/// read the key.
#[test]
fn errors_keep_the_values_of_keys() {
    let value = "S3cr3t";
    let number = "7351";
    let go = [
        "atoi $v",
        "parseBool $v",
        "getv $v",
        "getv (printf \"/app/%s\" $v)",
        "gets $v",
        "ls $v",
        "getvs (printf \"/app/[%s\" $v)",
        "exists $v",
        "service $v",
        "json $v",
        "jsonArray $v",
        "base64Decode $v",
        "index (split $v \"\") (atoi $n)",
        "slice $v (atoi $n)",
        "slice (split $v \"\") (atoi $n)",
        "slice (split $v \"\") 0 1 (atoi $n)",
        "len (atoi $n)",
        "printf (atoi $n)",
        "add $v 1",
        "lt $v 1",
    ];
    let go =
        go.map(|call| ("a.tmpl", format!("{{{{$v := getv \"/app/v\"}}}}{{{{$n := getv \"/app/n\"}}}}{{{{{call}}}}}")));
    let range = "{{range $i, $e := atoi (getv \"/app/n\")}}{{end}}".to_owned();
    let jinja = [
        "getv(v)",
        "getv('/app/' ~ v)",
        "gets(v)",
        "gets('/app/[' ~ v)",
        "ls(v)",
        "exists(v)",
        "env(v)",
        "services[v]|length",
        "services.web[v]",
        "vars[v]",
        "v|int",
        "v|float",
        "v + 1",
        "v * v",
        "v()",
        "v.x",
        "('%' ~ v)|format(1)",
        "('%(' ~ v ~ ')s')|format(a=1)",
        "[1]|map(v)|list",
        "[1]|select(v)|list",
        "[1]|sort(**{v: 1})",
        "n|int ** 99",
        "(n|int * 99999999999999999999999999999999999) * 99999999999999999999",
        "[v]|batch(v)",
        "m(**{v: 1})",
    ];
    let jinja = jinja.map(|call| {
        let set = "{% macro m() %}{% endmacro %}{% set v = getv('/app/v') %}{% set n = getv('/app/n') %}";
        ("a.j2", format!("{set}{{{{ {call} }}}}"))
    });
    let include = "{% include getv('/app/v') %}".to_owned();
    let several = "{% include [getv('/app/v'), 'x'] %}".to_owned();
    let others = [("a.tmpl", range), ("a.j2", include), ("a.j2", several)];
    for (source, text) in go.into_iter().chain(jinja).chain(others) {
        let mut cluster = Cluster::new();
        cluster.endpoints(&["web-0:21000"]);
        cluster.key("/app/v", Some(value));
        cluster.key("/app/n", Some(number));
        cluster.template(&text, |spec| {
            spec.source = Some(source.to_owned());
            spec.keys = vec!["/app".to_owned()];
        });
        let rendered = template::render(&cluster.view, &name("n1"), &name("web"));
        let error = rendered.map(|set| set.files[0].content.clone()).expect_err(&text).to_string();
        assert!(error.starts_with(&format!("{source}:1:")), "it has its place: {text}: {error}");
        assert!(!error.contains(value) && !error.contains(number), "{text}: {error}");
    }
}

fn error(source: &str, text: &str) -> String {
    let rendered = Cluster::new().render(source, text);
    rendered.strip_prefix("error: ").unwrap_or_else(|| panic!("{} bytes from {text}", rendered.len())).to_owned()
}

#[test]
fn jinja_that_does_not_end() {
    for (text, expect) in [
        ("{% for a in range(100000) %}{% for b in range(100000) %}{% endfor %}{% endfor %}", "the source does not end"),
        ("{% macro m() %}{{ m() }}{% endmacro %}{{ m() }}", "recursion limit exceeded"),
        ("{% macro m(n) %}{{ m(n) ~ m(n) }}{% endmacro %}{{ m(0) }}", "recursion limit exceeded"),
        ("{{ 'x' * 100000000 }}", "renders to more than 67108864 bytes"),
        ("{% for a in range(100000) %}{{ 'x' * 10000 }}{% endfor %}", "renders to more than 67108864 bytes"),
        ("{{ range(100000000)|length }}", "range has too many elements"),
    ] {
        assert!(error("a.j2", text).contains(expect), "{text}: {}", error("a.j2", text));
    }
    let nested = format!("{}{}", "{% if true %}".repeat(2_000), "{% endif %}".repeat(2_000));
    assert!(error("a.j2", &nested).contains("a.j2:1"), "{}", error("a.j2", &nested));
    assert!(error("a.j2", &format!("{{{{ {}1{} }}}}", "(".repeat(5_000), ")".repeat(5_000))).contains("a.j2:1"));
}

/// The limit on bytes and the limit on steps are apart: this builds 750 MB in few steps.
#[test]
fn jinja_pays_no_steps_for_bytes() {
    let text = "{% set ns = namespace(text='') %}{% set line = 'x' * 60 %}\
                {% for i in range(5000) %}{% set ns.text = ns.text ~ line %}{% endfor %}{{ ns.text | length }}";
    assert_eq!(Cluster::new().render("a.j2", text), "300000");
}

/// Each expression is short, and would take more memory than there is: no way to build text or lists is left out.
#[test]
fn jinja_that_builds_too_much() {
    let big = "{% set x = 'x' * 200000 %}";
    let double = |change: &str| {
        format!(
            "{{% set ns = namespace(x='xxxxxxxx', l=[1, 2]) %}}{{% for i in range(99) %}}{{% set ns.x = {change} %}}{{% endfor %}}"
        )
    };
    let lists = |change: &str| double("0").replace("ns.x = 0", &format!("ns.l = {change}"));
    for text in [
        format!("{big}{{{{ x | replace('x', x) }}}}"),
        format!("{big}{{{{ [x, x] | map('replace', 'x', x) | list }}}}"),
        format!(
            "{big}{{% set ns = namespace(all=[]) %}}{{% for i in range(99999) %}}{{% set ns.all = ns.all + [x ~ i] %}}{{% endfor %}}"
        ),
        format!("{big}{{{{ x | list | join(x) }}}}"),
        format!("{big}{{{{ ('%s' * 9999) | format(*([x] * 9999)) }}}}"),
        format!("{big}{{% filter replace('x', x) %}}{{{{ x }}}}{{% endfilter %}}"),
        format!("{big}{{% set y %}}{{% for i in range(99999) %}}{{{{ x }}}}{{% endfor %}}{{% endset %}}"),
        format!(
            "{{% macro m() %}}{}{{% endmacro %}}{{% for i in range(99999) %}}{{% set y = m() %}}{{% endfor %}}",
            "x".repeat(20_000)
        ),
        "{{ ('x\\n' * 100000) | indent(1000000) }}".to_owned(),
        "{{ 'x' | indent(18446744073709551615, true) }}".to_owned(),
        "{{ '%999999999999d' | format(1) }}".to_owned(),
        "{{ '%*d' | format(999999999999, 1) }}".to_owned(),
        "{{ [1] | batch(999999999999, 0) }}".to_owned(),
        "{{ [1] | slice(999999999999) }}".to_owned(),
        "{{ ([1] * 90000000) | list | length }}".to_owned(),
        "{{ ((1,) * 90000000) | length }}".to_owned(),
        "{{ ('x' * 60000000 ~ 'x' * 60000000 ~ 'x' * 60000000) | length }}".to_owned(),
        "{{ ([range(99) | list] * 99) | tojson(999999999) }}".to_owned(),
        double("ns.x ~ ns.x"),
        double("ns.x + ns.x"),
        double("[ns.x, ns.x] | join"),
        double("ns.x | replace('', ns.x)"),
        double("('%s%s' | format(ns.x, ns.x))"),
        double("[ns.x, ns.x]") + "{{ ns.x }}",
        double("dict(a=ns.x, b=ns.x)") + "{{ 'x' ~ ns.x }}",
        lists("ns.l + ns.l") + "{{ ns.l | sort }}",
        lists("(ns.l * 2) | list"),
        lists("ns.l | chain(ns.l) | list"),
        lists("ns.l * 3") + "{{ ns.l | length }}",
    ] {
        let error = error("a.j2", &text);
        let named = ["bytes", "deep", "too large"].iter().any(|reason| error.contains(reason));
        assert!(error.starts_with("a.j2:") && named, "{text}: {error}");
    }
}

/// Values that hold each other a million times over would take the stack when they are printed, or only dropped.
#[test]
fn jinja_that_nests_too_deep() {
    for change in ["[ns.x]", "(ns.x,)", "{'a': ns.x}", "dict(a=ns.x)", "[ns.x] | batch(1)", "[ns.x] | reverse", "ns"] {
        let text = format!(
            "{{% set ns = namespace(x=1) %}}{{% for i in range(90000) %}}{{% set ns.x = {change} %}}{{% endfor %}}{{{{ ns.x }}}}"
        );
        let error = error("a.j2", &text);
        assert!(error.contains("hold each other more than 128 deep"), "{text}: {error}");
    }
    for change in ["ns.x[:]", "ns.x * 1", "ns.x | reverse"] {
        let text = format!(
            "{{% set ns = namespace(x=[1, 2]) %}}{{% for i in range(90000) %}}{{% set ns.x = {change} %}}{{% endfor %}}{{{{ ns.x }}}}"
        );
        assert_eq!(Cluster::new().render("a.j2", &text), "[1, 2]", "{text}");
    }
}

/// What real templates of the largest clusters do is far from the bounds: lists and texts that grow by a piece for each
/// of 10,000 endpoints.
#[test]
fn jinja_that_only_builds_much() {
    let text = "{% set ns = namespace(all=[], text='') %}{% for i in range(10000) %}{% set ns.all = ns.all + [i] %}\
        {% set ns.text = ns.text ~ '10.0.0.1:' ~ i ~ ',' %}{% endfor %}{{ ns.all | length }} {{ ns.text | length }}";
    assert_eq!(Cluster::new().render("a.j2", text), "10000 138890");
}

#[test]
fn go_that_does_not_end() {
    let double = r#"{{$x := "aaaaaaaaaaaaaaaa"}}{{range seq 1 60}}"#;
    for (text, expect) in [
        ("{{range 1000000000}}{{end}}".to_owned(), "the source does not end"),
        ("{{range seq 1 1000000000}}{{end}}".to_owned(), "the source does not end"),
        ("{{seq -9223372036854775807 9223372036854775807}}".to_owned(), "the source does not end"),
        (r#"{{define "t"}}{{template "t"}}{{end}}{{template "t"}}"#.to_owned(), "recursion limit exceeded"),
        (
            (0..40)
                .map(|n| {
                    format!(
                        "{{{{define \"t{n}\"}}}}{{{{template \"t{}\"}}}}{{{{template \"t{}\"}}}}{{{{end}}}}",
                        n + 1,
                        n + 1
                    )
                })
                .collect::<String>()
                + r#"{{define "t40"}}{{end}}{{template "t0"}}"#,
            "the source does not end",
        ),
        (format!("{double}{{{{$x = printf \"%s%s\" $x $x}}}}{{{{end}}}}"), "the source does not end"),
        (format!("{double}{{{{$x = print $x $x}}}}{{{{end}}}}"), "the source does not end"),
        (format!("{double}{{{{$x = replace $x \"a\" $x -1}}}}{{{{end}}}}"), "the source does not end"),
        (format!("{double}{{{{$x = map \"a\" $x \"b\" $x}}}}{{{{end}}}}{{{{$x}}}}"), "the source does not end"),
        (
            format!("{double}{{{{$x = js (html $x)}}}}{{{{$x = join (split $x \"\") $x}}}}{{{{end}}}}"),
            "the source does not end",
        ),
        (r#"{{$x := "a"}}{{range seq 1 2500}}{{$x = map "a" $x}}{{end}}{{$x}}"#.to_owned(), "the source does not end"),
        (format!("{{{{printf \"{}\" 1}}}}", "%60000d".repeat(20_000)), "the source does not end"),
        ("{{range 20000}}{{printf \"%5000d\" 1}}{{end}}".to_owned(), "renders to more than 67108864 bytes"),
        (format!("{{{{print{}}}}}", " 1".repeat(100)), "print takes at most 64 arguments, not 100"),
        (format!("{}{}", "{{if true}}".repeat(5_000), "{{end}}".repeat(5_000)), "nesting depth"),
        (format!("{{{{{}1{}}}}}", "(".repeat(5_000), ")".repeat(5_000)), "nesting depth"),
    ] {
        let error = error("a.tmpl", &text);
        assert!(error.contains(expect), "{}: {error}", &text[..text.len().min(200)]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    /// No text panics, in either language.
    #[test]
    fn any_text_is_rendered_or_refused(text in "(\\{\\{|\\}\\}|\\{%|%\\}|[-(){}|.$\"'a-c0-9 \\n=:,é]|for|in|if|end|endif|range|getv|service|define|template){0,40}") {
        let mut cluster = Cluster::new();
        cluster.endpoints(&["web-0:21000"]);
        for source in ["a.j2", "a.tmpl"] {
            let rendered = cluster.render(source, &text);
            if template::validate(source, &text, None).is_err() {
                prop_assert!(rendered.starts_with("error: "));
            }
        }
    }
}
