;; Lets a JavaScript function take the place of a virtual table's xColumn. See raw-pages-hook.ts.
(module
  (func (export "call") (import "js" "call") (param i32 i32 i32) (result i32)))
