;; Wraps an SQL function so that a JavaScript callback runs first. See random-functions.ts.
(module
  (import "js" "prelude" (func $prelude))
  ;; The wrapped C function: void run(sqlite3_context *, int, sqlite3_value **).
  (import "js" "run" (func $run (param $context i32) (param $count i32) (param $values i32)))

  (func (export "withPrelude") (param $context i32) (param $count i32) (param $values i32)
    (call $prelude)
    (call $run (local.get $context) (local.get $count) (local.get $values))))
