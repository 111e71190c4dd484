package imagefile

import (
	"math/rand/v2"
	"testing"
)

// Black and white noise makes the bicubic filter overshoot at both ends.
func TestResizeRowsEqualsPlainSums(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for trial := range 400 {
		rows, from, to := 1+random.IntN(80), 1+random.IntN(40), 1+random.IntN(40)
		src, got := make([]byte, rows*from), make([]byte, rows*to)
		for i := range src {
			src[i] = []byte{0, 255, byte(random.Uint32())}[random.IntN(3)]
		}
		x := resampling{0, from, to, 0, to}.taps(trial%2 == 0)
		resizeRows(got, src, from, rows, x)

		for i := range got {
			sum := 1 << (weightBits - 1)
			for k, w := range x[i%to].weight {
				sum += int(w) * int(src[i/to*from+x[i%to].first+k])
			}
			if want := min(max(sum>>weightBits, 0), 255); int(got[i]) != want {
				t.Fatalf("%d rows from %d to %d: pixel %d is %d, want %d", rows, from, to, i, got[i], want)
			}
		}
	}
}
