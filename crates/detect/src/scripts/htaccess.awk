#!/usr/bin/awk -f
# Written by Regrow. Usage: regrow-htaccess ./FOLDER/.htaccess…. Prints nginx's rules for the files that these deny.
# A folder must come before those in it. The rules set $by_folder and $by_name, which `regrow-nginx` judges.
# A login or an address cannot be checked here, so it denies too. Source: Apache's mod_authz_core, mod_rewrite and mod_alias.

function quoted(text) { gsub(/[\\"]/, "\\\\&", text); return "\"" text "\"" }
function literal(text) { gsub(/[][\\.^$*+?(){}|]/, "\\\\&", text); return text }
function unquoted(text) { gsub(/^["']|["']$/, "", text); return text }
function rule(subject, operator, pattern, variable, value) {
    return "if (" subject " " operator " " quoted(pattern) ") { set " variable " " quoted(value) "; }\n"
}

function of_glob(glob) {
    gsub(/[\\.^$+(){}|]/, "\\\\&", glob)
    gsub(/\*/, ".*", glob)
    gsub(/\?/, ".", glob)
    return "^" glob "$"
}

function decide(verdict) {
    if (path_of_if != "" && verdict == "deny") by_redirect = by_redirect rule("$uri", "~*", path_of_if, "$verdict", "deny")
    if (conditions > 0 || is_for_other_methods) return
    if (files != "") by_name = by_name rule("$name", "~", files, "$verdict", verdict)
    else if (by_folder != "deny") by_folder = verdict
}

# `Order allow,deny` denies all that its block does not allow.
function end_block() {
    if (denies_by_default && !allows_all) decide("deny")
    denies_by_default = allows_all = 0
}

# Sets word[1], word[2]… to the arguments of this line, which can have quotes and escaped spaces.
function read_words(    rest, count) {
    split("", word)
    for (rest = $0; match(rest, /"([^"\\]|\\.)*"|([^ \t\\]|\\.)+/); rest = substr(rest, RSTART + RLENGTH)) {
        word[++count] = unquoted(substr(rest, RSTART, RLENGTH))
    }
}

# nginx's test for a RewriteCond. Empty: it is about the visitor.
function test_of(subject, pattern, flags,    negation) {
    negation = sub(/^!/, "", pattern) ? "!" : ""
    if (pattern ~ /^-[df]$/) return subject ~ /^%.(request|script)_filename.$/ ? negation pattern " $request_filename" : ""
    if (subject !~ /^%.request_uri.$/ || pattern ~ /^(-[a-zA-Z]+[0-9]*$|[<>])/) return ""
    if (sub(/^=/, "", pattern)) pattern = "^" literal(pattern) "$"
    return "$uri " negation (flags ~ /[[,](nc|nocase)[],]/ ? "~* " : "~ ") quoted(pattern)
}

# nginx cannot nest conditions, so a verdict is taken back for a path outside the folder.
function print_rules(rules, inside, effect) {
    if (rules != "") printf "set $verdict \"\";\n%s%s%s\n", rules, rule("$uri", "!~", inside, "$verdict", ""), effect
}

function end_file(    inside) {
    end_block()
    if (folder == "/" && by_folder == "deny" && by_name !~ /"grant"/) {
        print ".htaccess closes the whole site, and nginx cannot check its conditions: remove it, and use the route's `password` or `allow`" >"/dev/stderr"
        has_failed = 1
    }
    inside = "(?s)^" literal(folder)
    if (by_folder != "") printf "%s", rule("$uri", "~", inside, "$by_folder", by_folder)
    print_rules(by_name, inside, "if ($verdict) { set $by_name $verdict; }")
    if (by_rewrite != "") by_rewrite = "set $relative \"\";\nif ($uri ~ " quoted(inside "(?<relative>.*)") ") { }\n" by_rewrite
    print_rules(by_rewrite by_redirect, inside, "if ($verdict = deny) { return 404; }")
}

FNR == 1 {
    end_file()
    folder = substr(FILENAME, 2, length(FILENAME) - length("..htaccess"))
    # The rules of a folder of data are beside it.
    sub(/\/\.regrow-rules\//, "/", folder)
    conditions = is_for_other_methods = is_about_visitor = 0
    files = tests = by_folder = by_name = by_rewrite = by_redirect = ""
    sub(/^\357\273\277/, "")
}
{
    gsub(/^[ \t]+|[ \t\r]+$/, "")
    line = tolower($0)
}

line ~ /^<\/?(files|limit)/ { end_block() }
line ~ /^<(if|elseif|else)[ \t>]/ {
    # Only a single test of the path can be checked here.
    is_about_path = !conditions++ && $0 ~ /^<[^ ]+ +"%.REQUEST_URI. *=~ *(m#[^#]*#|\/[^\/]*\/)i?" *>$/
    path_of_if = is_about_path && match($0, /=~ *m?./) ? substr($0, RSTART + RLENGTH) : ""
    sub(/.i?" *>$/, "", path_of_if)
}
line ~ /^<\/(if|elseif|else)>/ { conditions--; path_of_if = "" }
# The rules for GET decide who can read a file.
line ~ /^<limit[ \t]/ { is_for_other_methods = line !~ /[ \t]get[ \t>]/ }
line ~ /^<limitexcept[ \t]/ { is_for_other_methods = line ~ /[ \t]get[ \t>]/ }
line ~ /^<\/limit/ { is_for_other_methods = 0 }
line ~ /^<\/files/ { files = "" }
line ~ /^<files(match)?[ \t]/ {
    files = $0
    gsub(/^[^ \t]+[ \t]+(~[ \t]*)?|[ \t]*>$/, "", files)
    files = line ~ /^<files(match|[ \t]+~)/ ? unquoted(files) : of_glob(unquoted(files))
}

line ~ /^(deny[ \t]+from[ \t]+all|require[ \t]+(all[ \t]+denied|valid-user|user|group|local|ip|host))/ { decide("deny") }
line ~ /^(allow[ \t]+from[ \t]+all|require[ \t]+all[ \t]+granted)/ { allows_all = 1; decide("grant") }
line ~ /^order[ \t]+allow[ \t]*,/ && conditions == 0 { denies_by_default = 1 }

line ~ /^redirect(match)?[ \t]+(40[134]|410|gone)[ \t]/ {
    pattern = line ~ /^redirectmatch/ ? unquoted($3) : "^" literal(unquoted($3)) ($3 ~ /\/"?$/ ? "" : "(/|$)")
    by_redirect = by_redirect rule("$uri", "~", pattern, "$verdict", "deny")
}
# `$any` says whether one of the tests that OR joins holds, and `$all` whether each such group does.
line ~ /^rewritecond[ \t]/ {
    read_words()
    flags = tolower(word[4])
    test = test_of(tolower(word[2]), word[3], flags)
    if (test == "") is_about_visitor = 1
    tests = tests "if (" test ") { set $any 1; }\n"
    if (flags !~ /[[,](or|ornext)[],]/) tests = tests rule("$any", "=", "", "$all", "") "set $any \"\";\n"
}
line ~ /^rewriterule[ \t]/ {
    read_words()
    flags = tolower(word[4])
    # Some apps deny a path by sending it to a page that does not exist.
    is_denial = flags ~ /[[,](f|forbidden|g|gone|r=40[134])[],]/ || word[3] == "error"
    is_exception = word[3] == "-" && flags ~ /[[,](l|last|end)[],]/
    pattern = word[2]
    operator = (sub(/^!/, "", pattern) ? "!~" : "~") (flags ~ /[[,](nc|nocase)[],]/ ? "*" : "")
    # For Apache the first rule that matches counts, and here the last.
    if (tests == "" && (is_denial || is_exception)) {
        by_rewrite = rule("$relative", operator, pattern, "$verdict", is_denial ? "deny" : "") by_rewrite
    } else if (is_denial && !is_about_visitor) {
        tests = "set $all 1;\nset $any \"\";\n" tests rule("$relative", operator, pattern, "$all", "${all}1")
        by_rewrite = tests rule("$all", "=", "11", "$verdict", "deny") by_rewrite
    }
    is_about_visitor = 0
    tests = ""
}

END {
    end_file()
    exit has_failed
}
