;; Counts SQLite's work between two checks of the time. See work-meter.ts, which defines the
;; constants and the callbacks.
(module
  (import "js" "memory" (memory 0))
  (import "js" "malloc" (func $malloc (param $sizeBytes i32) (result i32)))
  (import "js" "realloc" (func $realloc (param $old i32) (param $sizeBytes i32) (result i32)))
  (import "js" "connectionOf" (func $connectionOf (param $context i32) (result i32)))
  (import "js" "setLimit" (func $setLimit (param $connection i32) (param $id i32) (param $value i32) (result i32)))

  (import "js" "workPerCheck" (global $workPerCheck f64))
  (import "js" "workPerByte" (global $workPerByte f64))
  (import "js" "workPerAllocation" (global $workPerAllocation f64))
  (import "js" "allocationsPerCheck" (global $allocationsPerCheck i32))
  (import "js" "largeBytes" (global $largeBytes i32))
  (import "js" "largeGrowthBytes" (global $largeGrowthBytes i32))
  (import "js" "unknownValueBytes" (global $unknownValueBytes i32))
  (import "js" "maxValueBytes" (global $maxValueBytes i32))

  (import "js" "progress" (func $progress (param $connection i32) (result i32)))
  (import "js" "exceedsCompileBudget" (func $exceedsCompileBudget (result i32)))
  (import "js" "grows" (func $grows (param $sizeBytes i32)))
  (import "js" "refusesAllocation"
    (func $refusesAllocation (param $sizeBytes i32) (param $isOverdue i32) (param $inUnknownCall i32) (result i32)))
  (import "js" "stopsCall" (func $stopsCall (param $context i32) (param $isLong i32) (result i32)))
  (import "js" "interruptCall" (func $interruptCall (param $context i32)))

  ;; The work since the last check.
  (global $work (mut f64) (f64.const 0))
  (global $workPerTick (mut f64) (f64.const 0))
  (global $allocations (mut i32) (i32.const 0))
  ;; How many calls to functions of unknown cost are in progress.
  (global $unknownCalls (mut i32) (i32.const 0))
  ;; Whether an allocation has been refused during the current function call.
  (global $hasRefused (mut i32) (i32.const 0))

  (func (export "setWorkPerTick") (param $work f64)
    (global.set $workPerTick (local.get $work)))

  (func (export "reset")
    (global.set $allocations (i32.const 0))
    (global.set $work (f64.const 0)))

  ;; Adds work, and returns 1 if a check is due.
  (func $spend (param $work f64) (result i32)
    (global.set $work (f64.add (global.get $work) (local.get $work)))
    (if (f64.lt (global.get $work) (global.get $workPerCheck))
      (then (return (i32.const 0))))
    (global.set $work (f64.const 0))
    (i32.const 1))

  ;; SQLite's progress handler.
  (func (export "tick") (param $connection i32) (result i32)
    (if (result i32) (call $spend (global.get $workPerTick))
      (then (call $progress (local.get $connection)))
      (else (i32.const 0))))

  ;; Returns 1 if an allocation must fail. The allocator only makes a check that is overdue, because
  ;; an interrupt is the gentler way to stop.
  (func $refuses (param $sizeBytes i32) (result i32)
    (local $isOverdue i32)
    (local.set $isOverdue
      (f64.gt (global.get $work) (f64.mul (global.get $workPerCheck) (f64.const 2))))
    (if (i32.or (local.get $isOverdue) (i32.gt_u (local.get $sizeBytes) (global.get $largeBytes)))
      (then
        (if (local.get $isOverdue)
          (then (global.set $work (f64.const 0))))
        (if (call $refusesAllocation (local.get $sizeBytes) (local.get $isOverdue) (global.get $unknownCalls))
          (then
            (global.set $hasRefused (i32.const 1))
            (global.set $work (f64.const 0))
            (return (i32.const 1))))))
    (global.set $work
      (f64.add
        (f64.add (global.get $work) (global.get $workPerAllocation))
        (f64.mul (f64.convert_i32_u (local.get $sizeBytes)) (global.get $workPerByte))))
    (i32.const 0))

  (func (export "malloc") (param $sizeBytes i32) (result i32)
    (global.set $allocations (i32.add (global.get $allocations) (i32.const 1)))
    (if (i32.eq (global.get $allocations) (global.get $allocationsPerCheck))
      (then
        (global.set $allocations (i32.const 0))
        (if (call $exceedsCompileBudget)
          (then (return (i32.const 0))))))
    (if (call $refuses (local.get $sizeBytes))
      (then (return (i32.const 0))))
    (call $malloc (local.get $sizeBytes)))

  (func (export "realloc") (param $old i32) (param $sizeBytes i32) (result i32)
    (if (i32.gt_u (local.get $sizeBytes) (global.get $largeGrowthBytes))
      (then (call $grows (local.get $sizeBytes))))
    (if (call $refuses (local.get $sizeBytes))
      (then (return (i32.const 0))))
    (call $realloc (local.get $old) (local.get $sizeBytes)))

  ;; The length of a text or blob, and 1 for other values.
  (func $sizeOf (param $value i32) (result f64)
    (local $flags i32)
    (local.set $flags (i32.load16_u offset={offsets.Mem.flags} (local.get $value)))
    (if (i32.eqz (i32.and (local.get $flags) (i32.const {flags.MEM_Str|flags.MEM_Blob})))
      (then (return (f64.const 1))))
    (f64.convert_i32_u
      (i32.add
        (i32.load offset={offsets.Mem.n} (local.get $value))
        ;; A zeroblob stores the number of its zeros in place of a numeric value.
        (select
          (i32.load offset={offsets.Mem.u} (local.get $value))
          (i32.const 0)
          (i32.and (local.get $flags) (i32.const {flags.MEM_Zero}))))))

  ;; Charges for a call in advance. Returns 1 if it may run, and 0 after reporting an interrupt. The
  ;; last two parameters are those of a `FunctionCost`.
  (func (export "admits")
    (param $context i32) (param $count i32) (param $values i32) (param $patterns i32) (param $exceptLargest i32)
    (result i32)
    (local $size f64) (local $total f64) (local $largest f64) (local $passes f64) (local $work f64)
    (block $allSeen
      (loop $nextArgument
        (br_if $allSeen (i32.eqz (local.get $count)))
        (local.set $count (i32.sub (local.get $count) (i32.const 1)))
        (local.set $size
          (call $sizeOf (i32.load (i32.add (local.get $values) (i32.shl (local.get $count) (i32.const 2))))))
        (local.set $total (f64.add (local.get $total) (local.get $size)))
        (if (f64.gt (local.get $size) (local.get $largest))
          (then (local.set $largest (local.get $size))))
        (if (i32.and (i32.shr_u (local.get $patterns) (local.get $count)) (i32.const 1))
          (then (local.set $passes (f64.add (local.get $passes) (local.get $size)))))
        (br $nextArgument)))
    (if (local.get $exceptLargest)
      (then (local.set $passes (f64.sub (local.get $passes) (local.get $largest)))))
    (local.set $work
      (f64.mul (local.get $total) (f64.min (local.get $passes) (f64.mul (local.get $total) (f64.const 0.5)))))
    (global.set $hasRefused (i32.const 0))
    (if (result i32)
      (call $spend (f64.add (local.get $work) (f64.mul (local.get $total) (global.get $workPerByte))))
      (then (i32.eqz (call $stopsCall (local.get $context) (f64.gt (local.get $work) (global.get $workPerCheck)))))
      (else (i32.const 1))))

  ;; Makes the next opportunity for a check use it.
  (func (export "makeCheckDue")
    (global.set $work (global.get $workPerCheck)))

  ;; Gives a function the normal limit on the length of values (SQLITE_LIMIT_LENGTH, 0), because some
  ;; versions of printf() silently return NULL at that limit. The allocator bounds the function
  ;; instead. Returns the limit to restore.
  (func $liftLimit (export "liftLimit") (param $context i32) (result i32)
    (call $setLimit (call $connectionOf (local.get $context)) (i32.const 0) (global.get $maxValueBytes)))

  ;; Restores the limit, and stops the statement if the result is longer than $resultBytes.
  (func $restoreLimit (export "restoreLimit") (param $context i32) (param $limit i32) (param $resultBytes i32)
    (drop (call $setLimit (call $connectionOf (local.get $context)) (i32.const 0) (local.get $limit)))
    (call $leave (local.get $context))
    (if
      (f64.gt
        (call $sizeOf (i32.load offset={offsets.sqlite3_context.pOut} (local.get $context)))
        (f64.convert_i32_u (local.get $resultBytes)))
      (then (drop (call $stopsCall (local.get $context) (i32.const 1))))))

  (func (export "enterUnknown") (param $context i32) (result i32)
    (global.set $unknownCalls (i32.add (global.get $unknownCalls) (i32.const 1)))
    (call $liftLimit (local.get $context)))

  (func (export "leaveUnknown") (param $context i32) (param $limit i32)
    (global.set $unknownCalls (i32.sub (global.get $unknownCalls) (i32.const 1)))
    ;; A zeroblob is a large result without allocating.
    (call $restoreLimit (local.get $context) (local.get $limit) (global.get $unknownValueBytes)))

  ;; Never trust the result of a function that was refused memory.
  (func $leave (export "leave") (param $context i32)
    (if (global.get $hasRefused)
      (then (call $interruptCall (local.get $context))))))
