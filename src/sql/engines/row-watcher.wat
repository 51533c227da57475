;; A pre-update hook that counts what a statement does to existing rows. See row-watcher.ts.
(module
  (global $weight (mut i32) (i32.const 0))

  (func (export "hook")
    (param $context i32) (param $connection i32) (param $op i32) (param i32 i32 i64 i64)
    (global.set $weight
      (i32.add (global.get $weight)
        (i32.or
          ;; SQLITE_UPDATE counts once, and SQLITE_DELETE twice.
          (i32.eq (local.get $op) (i32.const 23))
          (i32.shl (i32.eq (local.get $op) (i32.const 9)) (i32.const 1))))))

  (func (export "takeWeight") (result i32)
    (global.get $weight)
    (global.set $weight (i32.const 0))))
