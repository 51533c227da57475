;; Wraps one of SQLite's SQL functions in calls to work-meter.wat.
(module
  ;; The wrapped C function: void run(sqlite3_context *, int, sqlite3_value **).
  (import "js" "run" (func $run (param i32 i32 i32)))
  ;; Its `FunctionCost`.
  (import "js" "patterns" (global $patterns i32))
  (import "js" "exceptLargest" (global $exceptLargest i32))
  (import "js" "admits" (func $admits (param i32 i32 i32 i32 i32) (result i32)))
  (import "js" "leave" (func $leave (param i32)))
  (import "js" "liftLimit" (func $liftLimit (param i32) (result i32)))
  (import "js" "restoreLimit" (func $restoreLimit (param i32 i32 i32)))
  (import "js" "enterUnknown" (func $enterUnknown (param i32) (result i32)))
  (import "js" "leaveUnknown" (func $leaveUnknown (param i32 i32)))

  (func (export "known") (param $context i32) (param $count i32) (param $values i32)
    (if (call $admits (local.get $context) (local.get $count) (local.get $values) (global.get $patterns) (global.get $exceptLargest))
      (then
        (call $run (local.get $context) (local.get $count) (local.get $values))
        (call $leave (local.get $context)))))

  (func (export "formats") (param $context i32) (param $count i32) (param $values i32)
    (local $limit i32)
    (if (call $admits (local.get $context) (local.get $count) (local.get $values) (global.get $patterns) (global.get $exceptLargest))
      (then
        (local.set $limit (call $liftLimit (local.get $context)))
        (call $run (local.get $context) (local.get $count) (local.get $values))
        (call $restoreLimit (local.get $context) (local.get $limit) (local.get $limit)))))

  (func (export "unknown") (param $context i32) (param $count i32) (param $values i32)
    (local $limit i32)
    (if (call $admits (local.get $context) (local.get $count) (local.get $values) (global.get $patterns) (global.get $exceptLargest))
      (then
        (local.set $limit (call $enterUnknown (local.get $context)))
        (call $run (local.get $context) (local.get $count) (local.get $values))
        (call $leaveUnknown (local.get $context) (local.get $limit))))))
