"""Loads the extension into each SQLite driver that the program imports.

Every Python process under `dqlited run` imports this file, so even Python 2 must be able to run it.
"""

import os
import sys

EXTENSION = os.environ.get("DQLITED_EXTENSION")


def load_extension(connect):
    try:
        loader = connect(":memory:")
        try:
            loader.enable_load_extension(True)
            loader.load_extension(EXTENSION)
        finally:
            loader.close()
    except Exception:
        # The program may never open a mapped file with this driver. If it does, `dqlited run` reports that.
        pass


def hook_apsw(apsw):
    """Loading initializes SQLite, which the program may still want to configure."""
    config, shutdown, connections = apsw.config, apsw.shutdown, apsw.connections

    def load():
        # The program's hooks are for its own connections.
        hooks, apsw.connection_hooks = apsw.connection_hooks, []
        load_extension(apsw.Connection)
        apsw.connection_hooks = hooks

    def shutdown_and_load():
        shutdown()
        load()

    def config_and_load(*args):
        if connections():
            return config(*args)
        shutdown()
        try:
            return config(*args)
        finally:
            load()

    apsw.config, apsw.shutdown = config_and_load, shutdown_and_load
    load()


def hook_drivers(module, seen):
    """A driver is a native module with a class of connections that can load extensions."""
    for value in list(vars(module).values()):
        if isinstance(value, type) and "enable_load_extension" in vars(value) and value not in seen:
            seen.add(value)
            if "connection_hooks" in vars(module):
                hook_apsw(module)
            else:
                load_extension(value)


def hook_native_modules():
    """The import system executes every native module through one of these two functions."""
    import _imp

    seen = set()

    def hooked(execute):
        def execute_and_hook(module):
            result = execute(module)
            try:
                hook_drivers(module, seen)
            except Exception:
                # The driver is too old, or the module only looks like one.
                pass
            return result

        return execute_and_hook

    _imp.exec_builtin, _imp.exec_dynamic = hooked(_imp.exec_builtin), hooked(_imp.exec_dynamic)


def run_hidden_module():
    """Leaves sys.path as it would be without us, and imports the sitecustomize that this one hides."""
    here = os.path.dirname(os.path.abspath(__file__))
    sys.path[:] = [entry for entry in sys.path if entry != here]
    this = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ImportError as error:
        if getattr(error, "name", __name__) != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, this)
        # Python 2 clears the globals of a module that has no references.
        hook_drivers.module = this


if EXTENSION and sys.version_info >= (3, 5):
    hook_native_modules()
run_hidden_module()
