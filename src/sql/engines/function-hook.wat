;; Lets a JavaScript function take the place of an SQL function. See attach-hook.ts.
(module
  (func (export "call") (import "js" "call") (param i32 i32 i32)))
