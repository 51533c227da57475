;; Steps a statement and encodes its rows in the format of ROWS messages, inside SQLite's own
;; memory. row-packer.ts calls this module and defines the area, whose constants these must match:
;;
;;   0 number of rows, 4 their bytes, 8 type codes, 16008 the rows; it ends at 48776
(module
  (import "js" "memory" (memory 0))
  (import "js" "step" (func $step (param $statement i32) (result i32)))
  (import "js" "columnValue" (func $columnValue (param $statement i32) (param $column i32) (result i32)))
  ;; The distance in bytes between the values of adjacent columns.
  (import "js" "stride" (global $stride i32))

  ;; Packs rows until they reach `limitBytes`, starting with the current row if `onRow` is 1, and
  ;; with the next row otherwise. Returns 0 on reaching the limit, 100 (SQLITE_ROW) if the current
  ;; row cannot be packed, and otherwise the result of the last step.
  (func (export "packRows")
    (param $statement i32) (param $columnCount i32) (param $onRow i32) (param $area i32) (param $limitBytes i32)
    (result i32)
    (local $start i32) (local $at i32) (local $end i32) (local $rowCount i32) (local $code i32)
    (local.set $start (i32.add (local.get $area) (i32.const 16008)))
    (local.set $at (local.get $start))
    (local.set $code (i32.const 100))
    (block $stopped
      (loop $nextRow
        (if (i32.eqz (local.get $onRow))
          (then
            (local.set $code (call $step (local.get $statement)))
            (br_if $stopped (i32.ne (local.get $code) (i32.const 100)))))
        (local.set $onRow (i32.const 0))
        (local.set $end
          (call $packRow
            (call $columnValue (local.get $statement) (i32.const 0))
            (local.get $columnCount)
            (local.get $area)
            (local.get $at)))
        (br_if $stopped (i32.eqz (local.get $end)))
        (local.set $at (local.get $end))
        (local.set $rowCount (i32.add (local.get $rowCount) (i32.const 1)))
        (br_if $nextRow
          (i32.lt_s (i32.sub (local.get $at) (local.get $start)) (local.get $limitBytes))))
      (local.set $code (i32.const 0)))
    (i32.store offset=0 (local.get $area) (local.get $rowCount))
    (i32.store offset=4 (local.get $area) (i32.sub (local.get $at) (local.get $start)))
    (local.get $code))

  ;; Packs one row at `at`: a header with a four-bit type for each column, padded to whole words,
  ;; followed by the values. `value` points to the first column's value. Returns the end of the row,
  ;; or 0 if a value can only be read through SQLite's API or the area is too small.
  (func $packRow
    (param $value i32) (param $columnCount i32) (param $area i32) (param $at i32)
    (result i32)
    (local $codes i32) (local $last i32) (local $headerAt i32) (local $header i64)
    (local $column i32) (local $flags i32) (local $type i32) (local $length i32)
    (local.set $codes (i32.add (local.get $area) (i32.const 8)))
    ;; A blob needs up to 16 extra bytes for its length and padding.
    (local.set $last (i32.add (local.get $area) (i32.const 48760)))
    (local.set $headerAt (local.get $at))
    ;; Each header word holds the types of 16 columns.
    (local.set $at
      (i32.add
        (local.get $at)
        (i32.shl
          (i32.shr_u (i32.add (local.get $columnCount) (i32.const 15)) (i32.const 4))
          (i32.const 3))))
    (loop $nextColumn
      (if (i32.gt_u (local.get $at) (local.get $last))
        (then (return (i32.const 0))))

      ;; Require exactly one flag, of a known type.
      (local.set $flags
        (i32.and
          (i32.load16_u offset={offsets.Mem.flags} (local.get $value))
          (i32.const {flags.MEM_AffMask|flags.MEM_Zero})))
      (if (i32.ne (i32.popcnt (local.get $flags)) (i32.const 1))
        (then (return (i32.const 0))))
      (if (i32.gt_u (local.get $flags) (i32.const {flags.MEM_Blob}))
        (then (return (i32.const 0))))

      ;; Look up the column's type code, which for flag 1 << n is in byte n. Shift counts wrap
      ;; modulo 64.
      (if (i32.eqz (i32.and (local.get $column) (i32.const 15)))
        (then (local.set $header (i64.const 0))))
      (local.set $type (i32.load8_u (i32.add (local.get $codes) (i32.ctz (local.get $flags)))))
      (local.set $header
        (i64.or
          (local.get $header)
          (i64.shl
            (i64.extend_i32_u (local.get $type))
            (i64.extend_i32_u (i32.shl (local.get $column) (i32.const 2))))))
      (i64.store
        (i32.add
          (local.get $headerAt)
          (i32.shl (i32.shr_u (local.get $column) (i32.const 4)) (i32.const 3)))
        (local.get $header))
      (local.set $codes (i32.add (local.get $codes) (i32.const 8)))

      (block $packed
        ;; An integer or a float is copied as one word.
        (if (i32.and (local.get $flags) (i32.const {flags.MEM_Int|flags.MEM_Real}))
          (then
            (i64.store (local.get $at) (i64.load offset={offsets.Mem.u} (local.get $value)))
            (local.set $at (i32.add (local.get $at) (i32.const 8)))
            (br $packed)))

        ;; NULL is a word of zeros.
        (if (i32.and (local.get $flags) (i32.const {flags.MEM_Null}))
          (then
            (i64.store (local.get $at) (i64.const 0))
            (local.set $at (i32.add (local.get $at) (i32.const 8)))
            (br $packed)))

        (local.set $length (i32.load offset={offsets.Mem.n} (local.get $value)))
        (if (i32.gt_u (local.get $length) (i32.sub (local.get $last) (local.get $at)))
          (then (return (i32.const 0))))

        ;; A string is NUL-terminated and padded with zeros to a whole word. Readers stop at the
        ;; first NUL, so a string that contains one cannot be packed.
        (if (i32.and (local.get $flags) (i32.const {flags.MEM_Str}))
          (then
            (if (i32.ne (i32.load8_u offset={offsets.Mem.enc} (local.get $value)) (i32.const 1))
              (then (return (i32.const 0))))
            ;; The caller chooses the type of an empty string in a date column (type 10).
            (if (i32.eqz (local.get $length))
              (then
                (if (i32.eq (local.get $type) (i32.const 10))
                  (then (return (i32.const 0))))))
            (if (call $copy (i32.load offset={offsets.Mem.z} (local.get $value)) (local.get $at) (local.get $length))
              (then (return (i32.const 0))))
            (local.set $at
              (i32.add
                (local.get $at)
                (i32.add (i32.or (local.get $length) (i32.const 7)) (i32.const 1))))
            (br $packed)))

        ;; A blob is a length word followed by its bytes, padded with zeros to a whole word.
        (i64.store (local.get $at) (i64.extend_i32_u (local.get $length)))
        (local.set $at (i32.add (local.get $at) (i32.const 8)))
        (drop (call $copy (i32.load offset={offsets.Mem.z} (local.get $value)) (local.get $at) (local.get $length)))
        (local.set $at
          (i32.add
            (local.get $at)
            (i32.and (i32.add (local.get $length) (i32.const 7)) (i32.const -8)))))

      (local.set $value (i32.add (local.get $value) (global.get $stride)))
      (local.set $column (i32.add (local.get $column) (i32.const 1)))
      (br_if $nextColumn (i32.lt_u (local.get $column) (local.get $columnCount))))
    (local.get $at))

  ;; Copies `left` bytes a word at a time, padding the last word, which may be empty, with zeros.
  ;; Returns 1 if any of the bytes is 0. Never reads past them, because the memory may end there.
  ;;
  ;; A word contains a zero byte if and only if (word - 0x01..01) & ~word & 0x80..80 is nonzero.
  ;; `zeros` accumulates the first two terms.
  (func $copy (param $from i32) (param $to i32) (param $left i32) (result i32)
    (local $rest i32) (local $word i64) (local $zeros i64)
    (block $wordsCopied
      (loop $nextWord
        (br_if $wordsCopied (i32.lt_u (local.get $left) (i32.const 8)))
        (local.set $word (i64.load (local.get $from)))
        (local.set $zeros
          (i64.or
            (local.get $zeros)
            (i64.and
              (i64.sub (local.get $word) (i64.const 0x0101010101010101))
              (i64.xor (local.get $word) (i64.const -1)))))
        (i64.store (local.get $to) (local.get $word))
        (local.set $from (i32.add (local.get $from) (i32.const 8)))
        (local.set $to (i32.add (local.get $to) (i32.const 8)))
        (local.set $left (i32.sub (local.get $left) (i32.const 8)))
        (br $nextWord)))
    (local.set $word (i64.const 0))
    (local.set $rest (local.get $left))
    (block $bytesRead
      (loop $byteBefore
        (br_if $bytesRead (i32.eqz (local.get $rest)))
        (local.set $rest (i32.sub (local.get $rest) (i32.const 1)))
        (local.set $word
          (i64.or
            (i64.shl (local.get $word) (i64.const 8))
            (i64.load8_u (i32.add (local.get $from) (local.get $rest)))))
        (br $byteBefore)))
    (i64.store (local.get $to) (local.get $word))
    ;; The padding in the last word must not count as zero bytes.
    (local.set $word
      (i64.or
        (local.get $word)
        (i64.shl (i64.const -1) (i64.extend_i32_u (i32.shl (local.get $left) (i32.const 3))))))
    (local.set $zeros
      (i64.or
        (local.get $zeros)
        (i64.and
          (i64.sub (local.get $word) (i64.const 0x0101010101010101))
          (i64.xor (local.get $word) (i64.const -1)))))
    (i64.ne
      (i64.and (local.get $zeros) (i64.const 0x8080808080808080))
      (i64.const 0))))
