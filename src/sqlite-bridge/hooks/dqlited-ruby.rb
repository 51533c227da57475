# Loads the extension into the sqlite3 gem before the program opens its first file. Every Ruby process
# under `dqlited run` requires this file. It does not require the gem, because Bundler picks the version.

if RUBY_ENGINE == "ruby" && (extension = ENV["DQLITED_EXTENSION"])
  is_loaded = false
  hook = Module.new do
    define_method(:new) do |*args, &block|
      unless is_loaded || args.first == ":memory:"
        begin
          loader = ::SQLite3::Database.new(":memory:")
          loader.enable_load_extension(true)
          loader.load_extension(extension)
          loader.close
        rescue StandardError
          # The file may not be a mapped one. If it is, `dqlited run` reports that.
        end
        is_loaded = true
      end
      super(*args, &block)
    end
    ruby2_keywords(:new) if respond_to?(:ruby2_keywords, true)
  end

  # A class may override `name`.
  name = Module.instance_method(:name)
  trace = TracePoint.new(:class) do |point|
    if name.bind(point.self).call == "SQLite3::Database"
      trace.disable
      point.self.singleton_class.send(:prepend, hook)
    end
  end
  trace.enable
end
