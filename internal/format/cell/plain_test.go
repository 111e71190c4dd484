package cell

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

func randomText(random *rand.Rand, alphabet string, longest int) string {
	b := make([]byte, random.IntN(longest+1))
	for i := range b {
		b[i] = alphabet[random.IntN(len(alphabet))]
	}
	return string(b)
}

// The fast paths agree with strconv, and with the general parser on what has a decimal point.
func TestParsePlain(t *testing.T) {
	random, parsed := rand.New(rand.NewPCG(1, 2)), 0
	for i := range 100_000 {
		field := randomText(random, strings.Repeat("0123456789", 4)+"....--e+/:\xff\x00", 3+i%20)
		p := ParsePlain(field)
		want, err := strconv.ParseFloat(field, 64)
		if !p.ok {
			if err == nil && len(field) < 16 && !strings.ContainsAny(field, "e+") {
				t.Fatalf("%q is not parsed", field)
			}
			continue
		}
		parsed++
		general, _ := meaningsOf(field)
		if err != nil || math.Float64bits(p.value) != math.Float64bits(want) || strings.Contains(field, ".") && p.form != general.form {
			t.Fatalf("%q is %v of form %b; want %v, %v of form %b", field, p.value, p.form, want, err, general.form)
		}
	}
	if parsed < 30_000 {
		t.Errorf("only %d fields were numbers", parsed)
	}
}
