# Packs gems that Debian has installed, and their dependencies, into a folder. Usage: pack_gems.rb FOLDER GEM…
require "fileutils"
require "rubygems/package"
require "tmpdir"

folder = File.expand_path(ARGV.shift)
FileUtils.mkdir_p(folder)
while (name = ARGV.shift)
  spec = Gem::Specification.find_by_name(name).dup
  ARGV.concat(spec.runtime_dependencies.map(&:name))
  files = Dir["#{spec.full_gem_path}/lib/*", "/usr/lib/ruby/vendor_ruby/#{name}{,.rb}"]
  Dir.mktmpdir do |copy|
    Dir.chdir(copy) do
      Dir.mkdir("lib")
      FileUtils.cp_r(files, "lib")
      spec.executables = spec.extra_rdoc_files = spec.test_files = []
      spec.files = Dir["lib/**/*"].select { |path| File.file?(path) }
      Gem::Package.build(spec, true, false, "#{folder}/#{spec.file_name}")
    end
  end
end
