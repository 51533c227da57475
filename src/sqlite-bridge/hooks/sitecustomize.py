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


class Loader(object):
    """Stands in for a driver's loader until the module has been executed."""

    def __init__(self, loader, hook):
        self._loader, self._hook = loader, hook

    def __getattr__(self, name):
        return getattr(self._loader, name)

    def exec_module(self, module):
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        try:
            self._hook(module)
        except AttributeError:
            # The driver is too old, or the module only has the name of one.
            pass


class Finder(object):
    def __init__(self):
        self._searching = set()

    def find_spec(self, name, path=None, target=None):
        # Packages such as pysqlite3 contain a copy of the standard library's module.
        if name.rpartition(".")[2] == "_sqlite3":
            hook = lambda module: load_extension(module.connect)
        elif name == "apsw":
            hook = hook_apsw
        else:
            return None
        # Other finders delegate in the same way.
        if name in self._searching:
            return None
        self._searching.add(name)
        try:
            finders = [finder for finder in sys.meta_path if hasattr(finder, "find_spec")]
            specs = (finder.find_spec(name, path, target) for finder in finders)
            spec = next((spec for spec in specs if spec is not None), None)
        finally:
            self._searching.discard(name)
        if spec is not None and hasattr(spec.loader, "exec_module"):
            spec.loader = Loader(spec.loader, hook)
        return spec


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
        Finder.module = this


if EXTENSION and sys.version_info >= (3, 5):
    sys.meta_path.insert(0, Finder())
run_hidden_module()
