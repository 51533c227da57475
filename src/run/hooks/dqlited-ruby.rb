# Loads the extension into the sqlite3 gem before the program opens its first file. Every Ruby process
# under `dqlited run` requires this file. It does not require the gem, because Bundler picks the version.

if RUBY_ENGINE == "ruby" && (extension = ENV["DQLITED_EXTENSION"])
  driver = nil
  is_loaded = false
  hook = Module.new do
    define_method(:new) do |*args, &block|
      unless is_loaded || args.first == ":memory:"
        begin
          loader = driver.new(":memory:")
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

  # The driver is the class that can load extensions, whatever its name. A class may override this method.
  defines = Module.instance_method(:method_defined?)
  trace = TracePoint.new(:class) do |point|
    if Class === point.self && defines.bind(point.self).call(:enable_load_extension)
      driver = point.self
      trace.disable
      driver.singleton_class.send(:prepend, hook)
    end
  end
  trace.enable
end
