// The AVX intrinsics that sqlite-vec uses, as portable vectors, which become WebAssembly SIMD.
// Distances are thereby summed in the same order as in sqlite-vec's x86-64 releases.
typedef float __m256 __attribute__((vector_size(32), aligned(1), may_alias));

#define _mm256_set1_ps(value) ((__m256){0} + (float)(value))
#define _mm256_loadu_ps(source) (*(const __m256 *)(source))
#define _mm256_store_ps(target, value) (*(__m256 *)(target) = (value))
#define _mm256_add_ps(left, right) ((left) + (right))
#define _mm256_sub_ps(left, right) ((left) - (right))
#define _mm256_mul_ps(left, right) ((left) * (right))
