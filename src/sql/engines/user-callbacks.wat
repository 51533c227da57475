;; Gives one JavaScript function each C signature through which SQLite may call foreign code or its
;; stand-in. See src/sql-extensions/foreign/callback-pointer.ts.
(module
  ;; https://www.sqlite.org/c3ref/create_function.html
  (func (export "call") (import "js" "callback") (param i32 i32 i32))
  (func (export "finish") (import "js" "callback") (param i32))
  ;; https://www.sqlite.org/c3ref/create_collation.html
  (func (export "compare") (import "js" "callback") (param i32 i32 i32 i32 i32) (result i32))
  ;; https://www.sqlite.org/vtab.html#the_xconnect_method
  (func (export "connect") (import "js" "callback") (param i32 i32 i32 i32 i32 i32) (result i32)))
