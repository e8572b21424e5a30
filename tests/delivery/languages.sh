#!/bin/bash
# Ruby, Go and Rust apps become packages that run, with the same bytes each time.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"
PATH=$PATH:$CARGO_HOME/bin

mkdir -p in-ruby/vendor/cache in-go in-rust/src gem/lib
echo 'GREETING = "hello"' >gem/lib/greeting.rb
echo 'Gem::Specification.new("greeting", "1") { |s| s.summary = s.author = "a"; s.files = ["lib/greeting.rb"] }' >gem/a.gemspec
(cd gem && gem build -q a.gemspec -o ../in-ruby/vendor/cache/greeting-1.gem)
cp -r "$(ruby -e 'puts Gem::Specification.find_by_name("rake").gem_dir')" rake
echo 'Gem::Specification.new("rake", "99") { |s| s.summary = s.author = "a"; s.files = Dir["lib/**/*"]; s.bindir = "exe"; s.executable = "rake" }' >rake/a.gemspec
(cd rake && gem build -q a.gemspec -o ../in-ruby/vendor/cache/rake-99.gem)
echo 'task("assets:precompile") { ENV.fetch("SECRET_KEY_BASE"); File.write("assets", ENV["RAILS_ENV"]) }' >in-ruby/Rakefile
printf 'source "http://127.0.0.1:1"\ngem "greeting"\ngem "rake"\n' >in-ruby/Gemfile
(cd in-ruby && bundle install --local --path ../gems && rm -r .bundle)
echo 'web: bundle exec ruby -e "require %q[greeting]; puts GREETING"' >in-ruby/Procfile

printf 'module example.org/server\n\ngo 1.19\n' >in-go/go.mod
printf 'package main\n\nfunc main() { println("hello") }\n' >in-go/main.go
printf '[package]\nname = "server"\nversion = "1.0.0"\nedition = "2021"\n' >in-rust/Cargo.toml
echo 'fn main() { println!("hello") }' >in-rust/src/main.rs
echo 'web: server' | tee in-go/Procfile >in-rust/Procfile

for app in in-ruby in-go in-rust; do
    regrow package "$app" --out first
    regrow package "$app" --out second
    dpkg -i first/"$app"*.deb
    is hello "$app" run web
done
diff -r first second
is production cat /opt/in-ruby/assets
is "$(dpkg --print-architecture)" dpkg-deb --field first/in-go*.deb Architecture
