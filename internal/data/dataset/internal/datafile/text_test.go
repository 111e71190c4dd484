package datafile

import (
	"bufio"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestCharactersStopsAfterWholeRunes(t *testing.T) {
	random, alphabet := rand.New(rand.NewPCG(1, 2)), []rune("ab \x7f\u0080ÿé語😀")
	for range 2000 {
		text := make([]rune, random.IntN(80))
		for i := range text {
			text[i] = alphabet[random.IntN(len(alphabet))]
		}
		n, got, count := random.IntN(90), "", 0
		r := bufio.NewReaderSize(strings.NewReader(string(text)), 16+random.IntN(50))
		err := Characters(r, int64(n), func(b []byte, begun int64) error {
			got, count = got+string(b), count+int(begun)
			return nil
		})
		rest, _ := io.ReadAll(r)
		if want := min(n, len(text)); err != nil || count != want || got != string(text[:want]) || string(rest) != string(text[want:]) {
			t.Fatalf("%d characters of %q: got %d, %q, and then %q: %v", n, string(text), count, got, rest, err)
		}
	}
}
