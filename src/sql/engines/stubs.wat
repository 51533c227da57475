;; An SQL function that returns NULL, and a collation under which all strings are equal. They stand
;; in for an application's own where statements are only planned. See schema/stubs.ts.
(module
  (func (export "call") (param i32 i32 i32))
  (func (export "finish") (param i32))
  (func (export "compare") (param i32 i32 i32 i32 i32) (result i32) (i32.const 0)))
