package imagefile

// These are the fixed-point constants of the inverse DCT. cosN and sinN are cos(Nπ/16) and sin(Nπ/16) with 12
// fractional bits. evenCos and evenSin are cos(6π/16) and sin(6π/16) divided by √2, and root is 1/√2. The names of
// these last three end in their number of fractional bits.
const (
	cos1, sin1           = 4017, 799
	cos3, sin3           = 3406, 2276
	evenCos18, evenSin18 = 70936, 171254
	evenCos12, evenSin12 = 1108, 2676
	root8, root14        = 181, 11585
)

func rotate(x, y, cos, sin int32) (int32, int32) { return x*cos - y*sin, x*sin + y*cos }

// inverseDCT converts a block of DCT coefficients to 8×8 pixels, using the factorization of Loeffler, Ligtenberg and
// Moschytz. It must round at the same places as image/jpeg, to give the same pixels.
func inverseDCT(pix []byte, stride int, block *[64]int32) {
	var t [8][8]int32 // The first pass transforms the rows, and stores its result transposed in t.
	for i := range 8 {
		f := (*[8]int32)(block[8*i:])
		// Skip a row of zeros, whose transform is zero too.
		if f[0]|f[1]|f[2]|f[3]|f[4]|f[5]|f[6]|f[7] == 0 {
			continue
		}

		sum, difference := (f[1]+f[7])<<7, (f[1]-f[7])<<7
		third, fifth := f[3]*root8, f[5]*root8
		odd3, odd0 := rotate((difference+fifth)>>2, (sum+third)>>2, cos3, sin3)
		odd2, odd1 := rotate((sum-third)>>2, (difference-fifth)>>2, cos1, sin1)

		inner, outer := rotate(f[2], f[6], evenCos18, evenSin18)
		sum, difference = (f[0]+f[4])<<17, (f[0]-f[4])<<17
		t[0][i], t[7][i] = sum+outer+odd0, sum+outer-odd0
		t[3][i], t[4][i] = sum-outer+odd3, sum-outer-odd3
		t[1][i], t[6][i] = difference+inner+odd1, difference+inner-odd1
		t[2][i], t[5][i] = difference-inner+odd2, difference-inner-odd2
	}

	// The second pass transforms the columns, and converts the results to pixels.
	var out [8][8]byte
	for i := range 8 {
		f := &t[i]
		sum, difference := f[1]+f[7], f[1]-f[7]
		third, fifth := (f[3]>>13)*root14, (f[5]>>13)*root14
		odd3, odd0 := rotate((difference+fifth)>>14, (sum+third)>>14, cos3, sin3)
		odd2, odd1 := rotate((sum-third)>>14, (difference-fifth)>>14, cos1, sin1)

		const half = 1 << 19
		inner, outer := rotate(f[2]>>13, f[6]>>13, evenCos12, evenSin12)
		sum, difference = (f[0]+half+f[4])>>2, (f[0]+half-f[4])>>2
		out[0][i], out[7][i] = levelShift(sum+outer+odd0), levelShift(sum+outer-odd0)
		out[3][i], out[4][i] = levelShift(sum-outer+odd3), levelShift(sum-outer-odd3)
		out[1][i], out[6][i] = levelShift(difference+inner+odd1), levelShift(difference+inner-odd1)
		out[2][i], out[5][i] = levelShift(difference-inner+odd2), levelShift(difference-inner-odd2)
	}
	for y := range out {
		*(*[8]byte)(pix[y*stride:]) = out[y]
	}
}

// levelShift converts a signed fixed-point sample with 18 fractional bits to a pixel. It adds 128 and clamps the result
// to a byte.
func levelShift(v int32) byte {
	v = v>>18 + 128
	if uint32(v) > 255 {
		return byte(^(v >> 31))
	}
	return byte(v)
}
