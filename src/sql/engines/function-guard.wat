;; Wraps an SQL function in a guard that checks its arguments. See function-guards.ts.
(module
  (import "js" "memory" (memory 0))
  ;; The wrapped C function: void run(sqlite3_context *, int, sqlite3_value **).
  (import "js" "run" (func $run (param $context i32) (param $count i32) (param $values i32)))
  ;; The first argument to check, and the length up to which an argument needs no check.
  (import "js" "firstArgument" (global $firstArgument i32))
  (import "js" "shortBytes" (global $shortBytes i32))
  ;; Returns 1 if the argument would recurse too deeply, after reporting the error to SQLite.
  (import "js" "refuses" (func $refuses (param $context i32) (param $value i32) (result i32)))

  ;; Checks every second argument.
  (func (export "guarded") (param $context i32) (param $count i32) (param $values i32)
    (local $argument i32) (local $value i32)
    (local.set $argument (global.get $firstArgument))
    (block $allSeen
      (loop $nextArgument
        (br_if $allSeen (i32.ge_u (local.get $argument) (local.get $count)))
        (local.set $value
          (i32.load (i32.add (local.get $values) (i32.shl (local.get $argument) (i32.const 2)))))
        ;; A value's length is at offset 12. See value-layout.ts.
        (if (i32.gt_u (i32.load offset={offsets.Mem.n} (local.get $value)) (global.get $shortBytes))
          (then
            (if (call $refuses (local.get $context) (local.get $value))
              (then (return)))))
        (local.set $argument (i32.add (local.get $argument) (i32.const 2)))
        (br $nextArgument)))
    (call $run (local.get $context) (local.get $count) (local.get $values))))
