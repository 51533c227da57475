;; Computes distances between two vectors of 32-bit floats in SQLite's memory, four dimensions at a
;; time. See src/sql-extensions/functions/vectors.ts.
(module
  (import "js" "memory" (memory 0))

  ;; One minus the cosine of the angle between the vectors.
  (func (export "cosine") (param $a i32) (param $b i32) (param $bytes i32) (result f64)
    (local $at i32) (local $x v128) (local $y v128) (local $xy v128) (local $xx v128) (local $yy v128)
    (block $done
      (loop $next
        (br_if $done (i32.ge_u (local.get $at) (local.get $bytes)))
        (if (i32.le_u (i32.add (local.get $at) (i32.const 16)) (local.get $bytes))
          (then
            (local.set $x (v128.load (i32.add (local.get $a) (local.get $at))))
            (local.set $y (v128.load (i32.add (local.get $b) (local.get $at))))
            (local.set $at (i32.add (local.get $at) (i32.const 16))))
          ;; Load the remaining dimensions one at a time, with zeros in the other lanes.
          (else
            (local.set $x (v128.load32_zero (i32.add (local.get $a) (local.get $at))))
            (local.set $y (v128.load32_zero (i32.add (local.get $b) (local.get $at))))
            (local.set $at (i32.add (local.get $at) (i32.const 4)))))
        (local.set $xy (f32x4.add (local.get $xy) (f32x4.mul (local.get $x) (local.get $y))))
        (local.set $xx (f32x4.add (local.get $xx) (f32x4.mul (local.get $x) (local.get $x))))
        (local.set $yy (f32x4.add (local.get $yy) (f32x4.mul (local.get $y) (local.get $y))))
        (br $next)))
    (f64.sub
      (f64.const 1)
      (f64.div
        (call $sum (local.get $xy))
        (f64.sqrt (f64.mul (call $sum (local.get $xx)) (call $sum (local.get $yy)))))))

  ;; The Euclidean distance.
  (func (export "l2") (param $a i32) (param $b i32) (param $bytes i32) (result f64)
    (local $at i32) (local $difference v128) (local $squares v128)
    (block $done
      (loop $next
        (br_if $done (i32.ge_u (local.get $at) (local.get $bytes)))
        (if (i32.le_u (i32.add (local.get $at) (i32.const 16)) (local.get $bytes))
          (then
            (local.set $difference
              (f32x4.sub
                (v128.load (i32.add (local.get $a) (local.get $at)))
                (v128.load (i32.add (local.get $b) (local.get $at)))))
            (local.set $at (i32.add (local.get $at) (i32.const 16))))
          (else
            (local.set $difference
              (f32x4.sub
                (v128.load32_zero (i32.add (local.get $a) (local.get $at)))
                (v128.load32_zero (i32.add (local.get $b) (local.get $at)))))
            (local.set $at (i32.add (local.get $at) (i32.const 4)))))
        (local.set $squares
          (f32x4.add (local.get $squares) (f32x4.mul (local.get $difference) (local.get $difference))))
        (br $next)))
    (f64.sqrt (call $sum (local.get $squares))))

  (func $sum (param $lanes v128) (result f64)
    (f64.add
      (f64.add
        (f64.promote_f32 (f32x4.extract_lane 0 (local.get $lanes)))
        (f64.promote_f32 (f32x4.extract_lane 1 (local.get $lanes))))
      (f64.add
        (f64.promote_f32 (f32x4.extract_lane 2 (local.get $lanes)))
        (f64.promote_f32 (f32x4.extract_lane 3 (local.get $lanes)))))))
