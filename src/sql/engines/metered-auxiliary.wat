;; Wraps an FTS5 auxiliary function, such as snippet(), in calls to work-meter.wat. Its cost depends
;; on the current row rather than on its arguments, so the time is checked before every call.
(module
  ;; https://www.sqlite.org/fts5.html#custom_auxiliary_functions
  (import "js" "run" (func $run (param i32 i32 i32 i32 i32)))
  (import "js" "makeCheckDue" (func $makeCheckDue))
  (import "js" "admits" (func $admits (param i32 i32 i32 i32 i32) (result i32)))
  (import "js" "enterUnknown" (func $enterUnknown (param i32) (result i32)))
  (import "js" "leaveUnknown" (func $leaveUnknown (param i32 i32)))

  (func (export "unknown")
    (param $api i32) (param $cursor i32) (param $context i32) (param $count i32) (param $values i32)
    (local $limit i32)
    (call $makeCheckDue)
    (if (call $admits (local.get $context) (local.get $count) (local.get $values) (i32.const -1) (i32.const 0))
      (then
        (local.set $limit (call $enterUnknown (local.get $context)))
        (call $run (local.get $api) (local.get $cursor) (local.get $context) (local.get $count) (local.get $values))
        (call $leaveUnknown (local.get $context) (local.get $limit))))))
