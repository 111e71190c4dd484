// Package tensor provides deterministic float32 kernels for training neural networks.
//
// # The contract
//
// Floating-point addition is not associative, so a result depends on the order of its sums. In
// this package, that order is fixed by the shapes of the operands. It does not depend on the
// instruction set, the number of threads, the tiling, the memory layout of images or the rest of
// the batch. Below, a chain is a sum that is accumulated one term after another.
//
//	matrix product  Each element is one chain of fused multiply-adds in ascending order of k,
//	                starting from +0 (or from C). Splitting k into blocks does not break the chain.
//	narrow product  A product is narrow if only B is stored transposed, C has fewer than 16
//	                columns, and k is at least 8 times the number of columns. Each element is then
//	                a row reduction of fused multiply-adds, as if k were padded with zeros to a
//	                multiple of 16, and C is added at the end. Most gradients of filters with
//	                fewer than 16 weights use this order too: see ConvBackwardWeightLanes.
//	Winograd        3 x 3 convolutions with many channels (see Conv) transform tiles of x and the
//	                filters, compute one chain for each of the 36 positions in a tile, and
//	                transform the sums back. Each transform has a fixed order too.
//	row reduction   Element i is added to partial sum i mod 16. A fixed tree then reduces these
//	                16 strided partial sums by halving: 16, 8, 4, 2, 1.
//	exp, tanh, …    All instruction sets evaluate the same polynomial, with the same fused
//	                multiply-adds.
//
// The avx512, avx2, neon and portable kernels therefore give bit-identical results. Only the
// payload of a NaN is unspecified.
//
// # Accuracy
//
// These are the largest errors of the elementary functions over all float32 inputs, in units in
// the last place (ulp) of the exact result. A test checks them against float64:
//
//	exp 1.1   log 1   tanh 2.5   sigmoid 2.5   softplus 2   ELU 1 (1.5 with a slope)
//	normal CDF 7.5   GELU 8   SiLU 3.5
//
// For x < -13, GELU multiplies x by a number that may be subnormal, and so does SiLU for
// x < -87. There the unit of the bound is |x| * 2^-149, if that is more than one ulp.
//
// All other errors come from rounding. With u = 2^-24, their first-order bounds are:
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
// NaN and Inf propagate as they would in IEEE arithmetic on the formula that defines an operation.
// Exceptions are documented with the operation.
//
// # Int8 products
//
// GemmInt8 multiplies by frozen weights of one byte each. Its inner sums are integers, which are exact
// in any order, so the result is bit-identical with and without VNNI, AMX or SDOT. Before they are
// quantized, both operands are rotated by H, the 64 x 64 Hadamard matrix. The rotation spreads an
// outlier over its block of 64 elements, so that the outlier does not dominate the scale.
//
//	weights   Each row is divided by its RMS, and rows and columns are multiplied by fixed signs.
//	          Each 64 x 64 tile T becomes H·T·H, and is rounded to -127 … 127 with one scale. The format
//	          is the same along both axes, so one copy serves a layer and its input gradient.
//	input     Each block of 64 elements of a row is multiplied by the weights' factors along k and
//	          by H, and is rounded to -127 … 127 with its own scale. Rows never share a scale.
//	sums      The 64 products of a block are summed as int32. These sums are multiplied by the product of
//	          both scales, and form one chain of fused multiply-adds over the blocks, ascending, from +0.
//	output    Each block of 64 columns is multiplied by H and by the factors of its columns. Then C
//	          and the bias are added, and the activation is applied.
//
// H is applied as butterflies of distance 1, 2, … 32, and ties round to even. Sizes are padded with
// zeros to multiples of 64, so a small matrix saves neither time nor memory.
//
// The relative RMS error of a product of random matrices is about 1 %, even if some channels of
// one operand are 100 times as large as the others. The error of an element is relative to the
// norms of its row of A and of the weights, not to its own size. Blocks whose elements are all
// below 1e-30 lose precision, and blocks with elements above 1e36 may overflow. A NaN or Inf in A turns
// its row of C into NaN. A NaN or Inf in the weights turns its column of C into NaN with TransB, and all
// of C without.
//
// GemmInt8Mixed differs only in the scale of an input block, which also bounds pairs and groups of elements,
// as the next section describes for A. Here elements 2i and 2i+1 form a pair, every fourth pair belongs to the
// same group, and the norm of a group is at most 136. The error is about 1.3 %.
//
// # Mixed products
//
// In this package, a mixed or mixed-precision product is one that is computed in int8 from float32 operands.
// GemmMixed and GemmLanesMixed take float32 operands and quantize both, with one scale for each row of A and
// each column of B. Their int32 sums run over the whole of k, so the inner loop only multiplies and adds:
//
//	rotation  GemmMixed multiplies each block of 64 along k by fixed signs and by H, in both operands.
//	balance   GemmLanesMixed instead multiplies row r of a by f and row r of b by 1/f, so that their norms
//	          are equal. It splits a lane into the fewest equal runs of at most 1,024 rows.
//	B         B is rounded to integers, with its largest magnitude mapped to 127. Ties round to even.
//	A         A is rounded likewise, but 127 is the largest sum of the magnitudes of a pair of elements. These
//	          lie a quarter of the padded k apart in GemmMixed, and are adjacent in GemmLanesMixed.
//	groups    Up to eight pairs, spread evenly over k, form a group. If a group would have a Euclidean norm above
//	          150 in A or 213 in B, 127 is replaced by the largest even number that avoids this. Bounding pairs and
//	          groups costs half a bit. It lets CPUs without VNNI use VPMADDUBSW and sum a whole group as int16.
//	output    Each element is fma(sum * scale of B, scale of A, z), where z is C, the bias or +0. If there are
//	          both C and a bias, the bias is added afterwards. The runs of a lane form one chain of such steps.
//
// The relative RMS error of a product of random matrices is about 1.3 %, even with outlier channels. A NaN or Inf
// turns its row or column of C into NaN in GemmMixed, and the whole gradient of its lane in GemmLanesMixed.
//
// # Outlier channels
//
// The rotation spreads out a huge input channel, but it preserves the norm, and the error is relative to that norm.
// Gemm.Outliers therefore takes such channels out of an int8 or mixed product and computes them in float32. The
// quantization of B does not depend on the outliers, so one copy of B serves any choice of channels:
//
//	with TransB  Gemm multiplies the outlier columns of A and B, and adds C and the bias. The quantized product
//	             reads these columns of A as 0, adds to Gemm's result, and applies the activation.
//	without      Gemm computes the outlier columns of C, which replace those of the quantized product.
//
// # Arguments
//
// Slices need no alignment and may be longer than needed. A result must not overlap another
// argument, unless the operation's comment allows it. Methods check shapes, lengths and overlaps
// before they compute anything. If a check fails, they panic with the name of the operation and
// leave all results untouched. Elements between and after the rows of a matrix may be read,
// but never affect a result.
//
// # Terms
//
//	lane   One of the fixed slices of a batch. Reductions over the batch are computed per lane.
//	exact  The gradient of each lane is converted to integers with a common scale, so that the
//	       sum over the lanes does not depend on their order. See Grad.
//	fast   The gradients of all local lanes are summed in one float32 chain.
//
// The implementation also uses these terms:
//
//	job    An operation that is split into parts, which the threads run in parallel.
//	tile   The block of a result that a kernel keeps in registers.
//	panel  The few rows of A, or the few columns of B, that one tile reads.
//	plane  One channel of one image. A line is one row of a plane.
//	tap    One position of a convolution filter, or the input element that it reads.
//
// # Files
//
// The first word of a file's name identifies its topic:
//
//	engine   Engine itself: threads, memory, checks of arguments, and the limits at which
//	         operations choose another path
//	kernels  the inner loops that an instruction set provides, and those in plain Go
//	weights  the operations that layers call, which choose a kernel by the precision of the weights
//	gemm     matrix products: gemm_product.go plans one, gemm_split.go splits it among threads,
//	         gemm_multiply.go chooses the path for a part, and each path has a file;
//	         gemm_bf16.go reads a bfloat16 B
//	lanes    gradients of lanes: their maxima, rounding and sums
//	int8     int8 products: int8.go has the weights, int8_gemm.go the product, and
//	         int8_kernels.go defines the inner loops; int8_lowrank.go adds a LoRA adapter
//	mixed    mixed products: mixed.go multiplies, mixed_rows.go, mixed_strips.go and mixed_columns.go quantize,
//	         mixed_lanes.go computes weight gradients, mixed_outliers.go gathers the weights of outlier channels,
//	         and mixed_output.go writes the result
//	conv     convolutions and their gradients: conv_plan.go chooses the path;
//	         depthwise and Winograd convolutions compute on the copies of conv_block.go;
//	         conv_pixelwise.go and conv_planar.go take channels-last images;
//	         conv_taps*.go multiply tap by tap in int8; conv_int8.go and conv_mixed.go multiply
//	         patches in int8, for the editions before 14
//	channel  normalization and pooling of images, as planes or channels-last
//	row      softmax, normalization, copies and sums of matrix rows and columns
//	vec      elementwise operations: arithmetic, activations, recurrent cells, optimizers and
//	         random numbers; vec.go runs their kernels on threads and on tiles of rows
//	sweep    tests of all operations with generated calls
//
// internal/gen/asmgen generates the files ending in _avx2_amd64, _avx512_amd64 and _neon_arm64, and
// vec_portable.go.
package tensor
