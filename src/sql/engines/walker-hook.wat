;; Stands in for a callback of SQLite's tree walker. See compile-hooks.ts.
(module
  (import "js" "run" (func $run (param $walker i32) (param $node i32) (result i32)))
  (import "js" "aborts" (func $aborts (param $walker i32) (param $node i32) (result i32)))

  (func (export "visit") (param $walker i32) (param $node i32) (result i32)
    (if (result i32) (call $aborts (local.get $walker) (local.get $node))
      ;; WRC_Abort
      (then (i32.const 2))
      (else (call $run (local.get $walker) (local.get $node))))))
