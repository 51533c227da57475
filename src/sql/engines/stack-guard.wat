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
  ;; `isOverBudget` decides whether an allocation must fail. It is called once per this many
  ;; allocations, which must be a power of two.
  (import "js" "allocationsPerCheck" (global $allocationsPerCheck i32))
  (import "js" "isOverBudget" (func $isOverBudget (result i32)))
  (global $allocations (mut i32) (i32.const 0))

  (func (export "guardedMalloc") (param $sizeBytes i32) (result i32)
    (global.set $allocations (i32.add (global.get $allocations) (i32.const 1)))
    (if (i32.eqz (i32.and (global.get $allocations) (i32.sub (global.get $allocationsPerCheck) (i32.const 1))))
      (then
        (if (call $isOverBudget)
          (then (return (i32.const 0))))))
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
