// Package tier decides which tests run, and at which size. Each tier includes those above it:
//
//	LOCKSTEP_TIER  command        adds
//	quick          go test ./...  the tests of every package, with samples of the large matrices; the default
//	ci             .ci/run        the core of the end-to-end tests, the longer tests and simulations, larger samples, and the data of all releases
//	all            .ci/run all    all other tests, and the whole matrices
//
// No test has a switch of its own, so the last tier leaves none out. A test calls Skip itself only on a
// platform where it has no meaning.
//
// .ci/run runs the quick tier, and then those tests again whose own function mentions [CI].
package tier

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
)

// Tier is a value of LOCKSTEP_TIER.
type Tier string

// The tiers, from the smallest to the largest.
const (
	Quick Tier = "quick"
	CI    Tier = "ci"
	All   Tier = "all"
)

// reached reports whether the selected tier includes least. It ends the tests if the tier is misspelled.
func reached(least Tier) bool {
	order, selected := []Tier{Quick, CI, All}, cmp.Or(Tier(os.Getenv("LOCKSTEP_TIER")), Quick)
	if !slices.Contains(order, selected) {
		fmt.Fprintf(os.Stderr, "LOCKSTEP_TIER is %q; set it to one of %v\n", selected, order)
		os.Exit(2)
	}
	return slices.Index(order, selected) >= slices.Index(order, least)
}

// From skips a test in the tiers that are smaller than least.
func From(t testing.TB, least Tier) {
	t.Helper()
	if !reached(least) {
		t.Skipf("runs with LOCKSTEP_TIER=%s", least)
	}
}

// Sampling reports whether large matrices run only a sample, as they do in all tiers but the last.
func Sampling() bool { return !reached(All) }

// Pick returns sample, or whole in the last tier.
func Pick[T any](sample, whole T) T { return Below(All, sample, whole) }

// Below returns sample in the tiers that are smaller than least, and whole in the others.
func Below[T any](least Tier, sample, whole T) T {
	if reached(least) {
		return whole
	}
	return sample
}

// Every returns every nth case from the first on, or all cases in the last tier.
func Every[T any](n int, cases []T) []T {
	var sample []T
	for i := 0; i < len(cases); i += Pick(n, 1) {
		sample = append(sample, cases[i])
	}
	return sample
}

// EveryKey is [Every] for named cases, in the order of their names.
func EveryKey[T any](n int, cases map[string]T) map[string]T {
	sample := map[string]T{}
	for _, name := range Every(n, slices.Sorted(maps.Keys(cases))) {
		sample[name] = cases[name]
	}
	return sample
}

// Sample returns every nth case in the tiers that are smaller than least, and all cases in the others. The name
// of the test selects the first case, so tests that share a matrix cover different parts of it.
func Sample[T any](t testing.TB, least Tier, n int, cases []T) []T {
	if reached(least) || len(cases) == 0 {
		return cases
	}
	var sample []T
	for i := int(crc32.ChecksumIEEE([]byte(t.Name())) % uint32(min(n, len(cases)))); i < len(cases); i += n {
		sample = append(sample, cases[i])
	}
	return sample
}

// SampleKeys is [Sample] for named cases, in the order of their names.
func SampleKeys[T any](t testing.TB, least Tier, n int, cases map[string]T) map[string]T {
	sample := map[string]T{}
	for _, name := range Sample(t, least, n, slices.Sorted(maps.Keys(cases))) {
		sample[name] = cases[name]
	}
	return sample
}

// RelaxGC lets the heap grow fivefold between garbage collections, unless GOGC is set. TestMain calls it in
// packages whose tests allocate much and keep little: the default setting collects every few megabytes there.
func RelaxGC() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// Race reports whether the race detector is on, which allocates and multiplies the memory of a process.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Compute marks a long computation whose concurrent code other tests cover. The race detector makes it ten
// times as slow, and runs it only in the last tier.
func Compute(t testing.TB) {
	t.Helper()
	if Race() {
		From(t, All)
	}
}

// Missing ends a test that lacks a program, a library or a privilege. It skips the test, but fails it
// with LOCKSTEP_TEST_PEERS=required, which .ci/run sets.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("LOCKSTEP_TEST_PEERS") == "required" {
		t.Fatalf(format, args...)
	} else {
		t.Skipf(format, args...)
	}
}

// WineLacks skips a test under Wine, where .ci/wine sets LOCKSTEP_TEST_WINE. gap names what Windows has and Wine has not.
func WineLacks(t testing.TB, gap string) {
	t.Helper()
	if os.Getenv("LOCKSTEP_TEST_WINE") != "" {
		t.Skipf("Wine lacks %s", gap)
	}
}

// Symlink is os.Symlink. It skips the test where Windows makes no links, which needs a privilege.
func Symlink(t testing.TB, target, link string) {
	t.Helper()
	WineLacks(t, "symbolic links: it reports success, and makes none")
	if err := os.Symlink(target, link); err != nil && runtime.GOOS == "windows" {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// Program returns the path of a program in PATH, or calls [Missing]. source says where to get it.
func Program(t testing.TB, name, source string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "needs %s (%s): %v", name, source, err)
	}
	return path
}

// Browser puts a test into the last tier, and returns the path of Chromium, or of the program that LOCKSTEP_BROWSER names.
// The file of the test needs the build tag browser, which .ci/run all sets.
func Browser(t testing.TB) string {
	t.Helper()
	From(t, All)
	return Program(t, cmp.Or(os.Getenv("LOCKSTEP_BROWSER"), "chromium"), "Debian: chromium")
}
