;; Wraps one of SQLite's SQL functions in calls to work-meter.wat.
(module
  ;; The wrapped C function: void run(sqlite3_context *, int, sqlite3_value **).
  (import "js" "run" (func $run (param i32 i32 i32)))
  (import "js" "admits" (func $admits (param i32 i32 i32 i32) (result i32)))
  (import "js" "leave" (func $leave (param i32)))
  (import "js" "enterUnknown" (func $enterUnknown (param i32) (result i32)))
  (import "js" "leaveUnknown" (func $leaveUnknown (param i32 i32)))

  (func (export "known") (param $context i32) (param $count i32) (param $values i32)
    (if (call $admits (local.get $context) (local.get $count) (local.get $values) (i32.const 1))
      (then
        (call $run (local.get $context) (local.get $count) (local.get $values))
        (call $leave (local.get $context)))))

  (func (export "unknown") (param $context i32) (param $count i32) (param $values i32)
    (local $limit i32)
    (if (call $admits (local.get $context) (local.get $count) (local.get $values) (i32.const 0))
      (then
        (local.set $limit (call $enterUnknown (local.get $context)))
        (call $run (local.get $context) (local.get $count) (local.get $values))
        (call $leaveUnknown (local.get $context) (local.get $limit))))))
