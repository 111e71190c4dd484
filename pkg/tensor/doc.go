// Package tensor computes with float32 so that every result depends on shapes alone.
//
// # The contract
//
// Each element of a result is computed in one fixed order. The instruction set, the number
// of threads, the tiles, the layout of images and the rest of the batch do not matter:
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
// # Int8 products
//
// GemmInt8 multiplies by frozen weights of one byte each. Its sums are integers, which are exact
// in any order, so it is bit-identical with and without VNNI, AMX or SDOT. Both operands are first
// rotated by H, the Hadamard matrix of 64 x 64, which spreads an outlier over its block:
//
//	weights   each row is divided by its RMS, and rows and columns get fixed signs. Each tile T
//	          of 64 x 64 becomes H·T·H, rounded to -127 … 127 with one scale. The format is the
//	          same along both axes, so one copy serves a layer and its input gradient
//	input     each block of 64 elements of a row is multiplied by these factors along k and
//	          by H, and rounded to -127 … 127 with a scale of its own. No scale spans rows
//	sums      64 products are summed as int32. The sums, times the product of both scales, form
//	          one chain of fused multiply-adds over the blocks, ascending, from +0
//	output    each block of 64 is multiplied by H and by the factors of its columns; then come C,
//	          the bias and the activation
//
// H is applied as butterflies of distance 1, 2, … 32, and ties round to even. Sizes are padded to
// multiples of 64 with zeros, so a small matrix gains neither time nor memory.
//
// The relative RMS error of a product of random matrices is about 1 %, also if some channels of
// one operand are 100 times as large as the others. The error of an element is relative to the
// norms of its row of A and of the weights, not to its own size. Blocks whose elements are all
// below 1e-30 lose precision, and those above 1e36 may overflow. A NaN or Inf in A makes its row of
// C NaN. One in the weights does so to its column of C with TransB, and to all of C without.
//
// GemmInt8Mixed differs in the scale of an input block, which bounds pairs and groups like in the A of a mixed
// product. Elements 2i and 2i+1 are a pair, every fourth pair is in one group, and its norm is at most 136.
// The error is about 1.3 %.
//
// # Mixed products
//
// GemmMixed and GemmLanesMixed take float32 operands and quantize both, each row of A and each column
// of B with one scale. Their int32 sums run over the whole of k, so the inner loop only multiplies and adds:
//
//	rotation  GemmMixed multiplies each block of 64 along k by fixed signs and by H, in both operands
//	balance   GemmLanesMixed instead multiplies row r of a by f and that of b by 1/f, so that their norms
//	          are equal. It cuts a lane into the fewest equal runs of at most 1,024 rows
//	B         is rounded to integers, with 127 for its greatest magnitude; ties round to even
//	A         likewise, with 127 for the greatest sum of the magnitudes of a pair. Pairs lie a quarter of the
//	          padded k apart in GemmMixed, and are neighbors in GemmLanesMixed
//	groups    up to eight pairs, spread evenly over k, are a group. If one would have a Euclidean norm above 150
//	          in A, or 213 in B, the greatest even number that avoids this takes the place of 127. Pairs and groups
//	          cost half a bit. They let CPUs without VNNI multiply by VPMADDUBSW, and sum a whole group as int16
//	output    fma(sum * scale of B, scale of A, z), where z is C, the bias or +0; with both, the bias
//	          is added afterwards. The runs of a lane form one such chain
//
// The relative RMS error of a product of random matrices is about 1.3 %, also with outlier channels. A NaN or Inf
// makes its row or column of C NaN in GemmMixed, and the gradient of its lane in GemmLanesMixed.
//
// # Outlier channels
//
// Rotation spreads a huge input channel, but keeps the norm to which the error is relative. Gemm.Outliers takes such
// channels out of an int8 or mixed product. B is quantized as without them, so one copy serves any choice of channels:
//
//	with TransB  Gemm multiplies these columns of A and B, with C and the bias. The quantized product reads
//	             them as 0 in A, accumulates on that result, and applies the activation
//	without      Gemm computes these columns of C, which replace those of the quantized product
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
//	lanes    gradients of lanes: their maxima, rounding and sums
//	int8     int8 products: int8.go has the weights, int8_gemm.go the product, and
//	         int8_kernels.go defines the inner loops
//	mixed    mixed products: mixed.go multiplies, mixed_rows.go, mixed_strips.go and mixed_lanes.go quantize
//	conv     convolutions and their gradients: conv_plan.go chooses the path;
//	         depthwise and Winograd convolutions compute on the copies of conv_block.go;
//	         conv_pixelwise.go and conv_planar.go take channels-last images;
//	         conv_int8.go and conv_mixed.go multiply patches in int8
//	channel  normalization and pooling of images, as planes or channels-last
//	row      softmax, normalization, copies and sums of matrix rows and columns
//	vec      operations on each element by itself: arithmetic, activations, recurrent
//	         cells, optimizers and random numbers; vec.go has the tiles of rows on which chains of them run
//	sweep    tests of all operations with generated calls
//
// internal/gen/asmgen writes the files ending in _avx2_amd64, _avx512_amd64 and _neon_arm64, and
// vec_portable.go.
package tensor
