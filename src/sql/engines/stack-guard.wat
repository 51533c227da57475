;; Wraps SQLite's allocator in the stack guard. See stack-guard.ts.
(module
  ;; SQLite's own allocator, and Emscripten's function that returns the stack pointer. The stack
  ;; grows downwards.
  (import "js" "malloc" (func $malloc (param $sizeBytes i32) (result i32)))
  (import "js" "realloc" (func $realloc (param $old i32) (param $sizeBytes i32) (result i32)))
  (import "js" "stackPointer" (func $stackPointer (result i32)))
  ;; Once the stack pointer is below this address, the guard checks whether a stack is nearly full.
  (import "js" "checkedBelow" (global $checkedBelow i32))
  (import "js" "refuses" (func $refuses (param $stackPointer i32) (result i32)))

  (func (export "guardedMalloc") (param $sizeBytes i32) (result i32)
    (if (i32.lt_u (call $stackPointer) (global.get $checkedBelow))
      (then
        (if (call $refuses (call $stackPointer))
          (then (return (i32.const 0))))))
    (call $malloc (local.get $sizeBytes)))

  (func (export "guardedRealloc") (param $old i32) (param $sizeBytes i32) (result i32)
    (if (i32.lt_u (call $stackPointer) (global.get $checkedBelow))
      (then
        (if (call $refuses (call $stackPointer))
          (then (return (i32.const 0))))))
    (call $realloc (local.get $old) (local.get $sizeBytes))))
