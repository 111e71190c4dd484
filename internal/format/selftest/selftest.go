// Package selftest runs known-answer tests on libraries that affect training records and model files. This module
// cannot pin those libraries, because they come with the Go toolchain, or because a program that imports lockstep
// selects their versions. The expected answers come from release 0.8, built with Go 1.26. The tests are only a sample,
// and take a few milliseconds.
//
// A build that fails the self-test may still train on its own, but it must not prepare records for other machines. As
// the leader of the coordinators, it accepts jobs only if it listens on no address but loopback. As a worker, it
// encodes no records for the leader. It may still store and serve shards (files of prepared records), because their
// readers verify the leader's checksums. Apart from shards, the entries of a data cache are never shared between
// builds.
package selftest

import (
	"cmp"
	"crypto/sha256"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// images holds sample files that were copied from the test data of package imagefile.
//
//go:embed images
var images embed.FS

// check is a computation with a known answer.
type check struct {
	name  string
	want  string // want is the expected prefix of the SHA-256 of the check's output. Never change it.
	write func(io.Writer)
}

func checks() []check {
	return []check{
		{"JPEG", "cd7ee2e8d9ba3808", pixels("420.jpg", "progressive.jpg", "cmyk.jpg")},
		{"PNG", "2d4325fc6944186c", pixels("clear.png")},
		{"GIF", "3f92be26adb3ea19", pixels("clear.gif")},
		{"WebP", "c2bd23ec4683d5cd", pixels("lossy-clear.webp")},
		{"BMP", "3ba0ef23ea9c45da", pixels("palette.bmp")},
		{"TIFF", "515a1104f349b8bb", pixels("lzw.tif")},
		{"Unicode", "639fbd735008ce53", writeUnicode},
		{"JSON", "145bb0e56cf58f38", writeJSON},
		{"sorting", "2330103cbf811c9c", writeTies},
	}
}

// Run runs all known-answer tests. If any fail, it returns an error that lists them and explains the remedy.
func Run() error { return run(checks()) }

func run(checks []check) error {
	var failed []string
	for _, c := range checks {
		if c.answer() != c.want {
			failed = append(failed, c.name)
		}
	}

	if len(failed) == 0 {
		return nil
	}
	return fmt.Errorf("this build (%s) fails the self-test for %s, so its records and hashes may differ from those of other builds; "+
		"install a released lockstep, or build it with Go 1.27 and the module versions of its go.mod", runtime.Version(), strings.Join(failed, ", "))
}

func (c check) answer() string {
	h := sha256.New()
	c.write(h)
	return fmt.Sprintf("%.8x", h.Sum(nil))
}

func pixels(names ...string) func(io.Writer) {
	return func(w io.Writer) {
		for _, name := range names {
			// Ignore the error: a missing file changes the hash, so the check fails anyway.
			file, _ := images.ReadFile("images/" + name)
			if image, err := imagefile.Decode(file, imagefile.Rules{Background: 255}); err == nil {
				fmt.Fprintf(w, "%x", image.RGB)
			}
		}
	}
}

// writeUnicode writes samples of the Unicode behavior that still depends on Go's libraries, although package unicode15
// pins the rest.
func writeUnicode(w io.Writer) {
	for r := range rune(1 << 16) {
		if unicode.IsSpace(r) || unicode.IsControl(r) {
			fmt.Fprintln(w, r)
		}
	}
	for r := range unicode.MaxLatin1 + 1 {
		fmt.Fprintln(w, unicode.IsLetter(r), unicode.IsUpper(r), unicode.IsLower(r), unicode.IsNumber(r), unicode.IsPunct(r), unicode.IsSymbol(r),
			unicode.SimpleFold(r), unicode.SimpleFold(unicode.SimpleFold(r)))
	}

	const text = "e\u0301\u0323 \u212b ﬁ ｶﾞ Ａ１ 각 \u1100\u1161 a\u0897\u0323 \U000105d2\u0307 \U0001ccd6"
	fmt.Fprintln(w, unicode15.NFC.String(text), unicode15.NFKD.String(text), unicode15.FoldWidth(text), unicode15.Narrow(text))
}

// writeJSON writes values like those in the metadata of a model file.
func writeJSON(w io.Writer) {
	_ = json.NewEncoder(w).Encode(map[string]any{ // Ignore the error: a failure changes the hash, so the check fails anyway.
		"numbers": []any{5e-05, 1e-7, 1e20, 1e21, 1.0 / 3, float32(0.1), int64(1) << 60},
		"Text":    "<a&b>/\"\\\b\f\n\x01\x7f é\u2028\U0001f600",
		"empty":   []any{[]int(nil), []int{}, map[string]int(nil)},
	})
}

// writeTies writes the order in which an unstable sort leaves equal elements.
func writeTies(w io.Writer) {
	values := make([]int, 200)
	for i := range values {
		values[i] = i * i % 211
	}
	slices.SortFunc(values, func(a, b int) int { return cmp.Compare(a%7, b%7) })
	fmt.Fprintln(w, values)
}
