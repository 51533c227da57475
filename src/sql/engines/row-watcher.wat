;; A pre-update hook that counts what a statement does to existing rows, and calls JavaScript only
;; for deletes, for changes of an id, and for the inserts that follow those. See row-watcher.ts.
(module
  (import "js" "report" (func $report (param i32 i32 i32 i64 i64)))
  (global $weight (mut i32) (i32.const 0))
  (global $hasReported (mut i32) (i32.const 0))

  (func (export "hook")
    (param $hasRemoved i32) (param $connection i32) (param $op i32)
    (param $schema i32) (param $table i32) (param $old i64) (param $new i64)
    (local $updates i32) (local $deletes i32)
    (local.set $updates (i32.eq (local.get $op) (i32.const 23)))
    (local.set $deletes (i32.eq (local.get $op) (i32.const 9)))
    ;; An update counts once, and a delete twice.
    (global.set $weight
      (i32.add (global.get $weight)
        (i32.or (local.get $updates) (i32.shl (local.get $deletes) (i32.const 1)))))
    (if (i32.and (i32.eqz (local.get $deletes)) (i64.eq (local.get $old) (local.get $new)))
      (then
        (if (local.get $updates)
          ;; In a WITHOUT ROWID table both rowids are 0, even if an update changes the key.
          (then (if (i64.ne (local.get $old) (i64.const 0)) (then (return))))
          (else
            (if (i32.eqz (i32.or (local.get $hasRemoved) (global.get $hasReported)))
              (then (return)))))))
    (global.set $hasReported (i32.const 1))
    (call $report
      (local.get $op) (local.get $schema) (local.get $table) (local.get $old) (local.get $new)))

  (func (export "takeWeight") (result i32)
    (global.get $weight)
    (global.set $weight (i32.const 0))
    (global.set $hasReported (i32.const 0))))
