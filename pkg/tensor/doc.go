// Package tensor computes with float32 so that every result depends on shapes alone.
//
// # The contract
//
// Each element of a result is computed in one fixed order. The instruction set, the number
// of threads, the tiles and the rest of the batch do not matter:
//
//	matrix product  one chain of fused multiply-adds over k, ascending, from +0 (or from
//	                C); blocks of k continue the chain
//	  narrow        if only B is stored transposed, C has fewer than 16 columns, and k is
//	                at least 8 per column: a row reduction of such chains, as if zeros
//	                followed up to a multiple of 16; C is added at the end. Most gradients
//	                of filters with fewer than 16 weights are computed like this too, image
//	                by image and run by run: see ConvBackwardWeightLanes
//	Winograd        convolutions of 3 x 3 with many channels (see Conv) transform tiles of
//	                x and the filters, run one such chain for each of 36 points, and
//	                transform the sums back; each transform has one order, too
//	row reduction   16 strided partial sums (element i goes to partial sum i mod 16), then
//	                a fixed tree that halves them: 16, 8, 4, 2, 1
//	exp, tanh, …    one polynomial, with the same fused multiply-adds everywhere
//
// So avx512 == avx2 == neon == portable, bit for bit. Only the payload of a NaN is unspecified.
//
// # Accuracy
//
// The largest errors of functions over all float32, in units in the last place of the exact
// result. A test compares them with float64:
//
//	exp 1.1   log 1   tanh 2.5   sigmoid 2.5   softplus 2   ELU 1 (1.5 with a slope)
//	normal distribution function 7.5   GELU 8   SiLU 3.5
//
// For x < -13, GELU multiplies x by a number that may be subnormal, and so does SiLU for
// x < -87. The bound is then the same number of units of |x| * 2^-149, if that is more.
//
// Everything else follows from rounding. With u = 2^-24, to first order:
//
//	chain of k products     k*u*sum|a||b|, narrow (k/16 + 5)*u*sum|a||b|
//	sum of n in a row       (n/16 + 5)*u*sum|x|
//	narrow gradient         (n/16 + 5 + runs)*u*sum|a||b|, with n elements in a run, and
//	                        the runs of all images together
//	Winograd, y and dx      564*(k + 24)*u*sum(max|w|*max|x|) over k channels, with the
//	                        maxima of a filter and of a tile of 6 x 6 inputs; on normal
//	                        random data in 128 channels the relative RMS error is 1e-6
//	Winograd, dw            803*(k + 24)*u*sum(max|dy|*max|x|) over k tiles
//	softmax                 u*(n/16 + 11 + 2*D) of the result, D = max x - min x
//	log-sum-exp             u*(n/16 + 8 + D + 3*|log n| + |result|)
//	normalized numbers h    u*(c + 8)*(1 + |h|)*(1 + mean|x|/deviation), with chains of c
//	                        additions: n/16 + 4 in a row, plus the number of rows if the
//	                        statistics are those of a batch
//
// NaN and Inf are those of IEEE arithmetic on the definition of an operation. Its comment
// names exceptions.
//
// # Arguments
//
// Slices may begin anywhere and may be longer than needed. Unless a comment allows it, a
// result shares no element with another argument. Methods check shapes, lengths and this
// rule before they compute anything. A mistake is a panic that names the operation and
// leaves all results untouched. Elements between and after the rows of a matrix may be read,
// but never reach a result.
//
// # Terms
//
//	lane   one of the fixed slices of a batch; reductions over the batch are computed per
//	       lane
//	exact  gradients of lanes become integers with a common scale, so that their sum does
//	       not depend on the order
//	fast   gradients of all local lanes are one float32 chain
//
// # Files
//
// The first word of a file's name is its family:
//
//	engine   Engine itself: threads, memory, checks of arguments, and the limits at which
//	         operations choose another path
//	kernels  the inner loops that an instruction set provides, and those in plain Go
//	gemm     matrix products: gemm_product.go plans one, gemm_split.go cuts it for threads,
//	         gemm_multiply.go chooses the path for a part, and each path has a file;
//	         gemm_bf16.go reads a B of bfloat16
//	conv     convolutions and their gradients: conv_plan.go chooses the path;
//	         depthwise and Winograd convolutions compute on the copies of conv_block.go
//	channel  normalization and pooling of images, channel by channel
//	row      softmax, normalization and sums of matrix rows and columns
//	vec      operations on each element by itself: arithmetic, activations, recurrent
//	         cells, optimizers and random numbers
//	sweep    tests of all operations with generated calls
//
// internal/gen/asmgen writes the files ending in _avx2_amd64, _avx512_amd64 and _neon_arm64, and
// vec_portable.go.
package tensor
