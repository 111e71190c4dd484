// Package tier decides which tests run, and how many of their cases. The environment variable LOCKSTEP_TIER selects one
// of three tiers, each of which includes the tiers listed above it:
//
//	LOCKSTEP_TIER  command        adds
//	quick          go test ./...  the tests of every package, with samples of the large matrices; the default
//	ci             .ci/run        the core of the end-to-end tests, the longer tests and simulations, larger samples, and the data of all releases
//	all            .ci/run all    all other tests, and the whole matrices
//
// No test has its own switch, so the tier all really runs everything. A test calls Skip directly only on a platform
// where it makes no sense.
//
// .ci/run first runs the quick tier. It then reruns, in the tier ci, the tests whose function body mentions [CI].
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

// reached reports whether the selected tier is at least the given one. It exits the process if LOCKSTEP_TIER is
// invalid.
func reached(least Tier) bool {
	order, selected := []Tier{Quick, CI, All}, cmp.Or(Tier(os.Getenv("LOCKSTEP_TIER")), Quick)
	if !slices.Contains(order, selected) {
		fmt.Fprintf(os.Stderr, "LOCKSTEP_TIER is %q; set it to one of %v\n", selected, order)
		os.Exit(2)
	}
	return slices.Index(order, selected) >= slices.Index(order, least)
}

// From skips the test unless the selected tier is at least the given one.
func From(t testing.TB, least Tier) {
	t.Helper()
	if !reached(least) {
		t.Skipf("runs with LOCKSTEP_TIER=%s", least)
	}
}

// Sampling reports whether tests with many cases should run only a sample of them. It is true in every tier except All.
func Sampling() bool { return !reached(All) }

// Pick returns its second argument if LOCKSTEP_TIER selects all tests, and otherwise its first, which is meant to be a
// smaller sample.
func Pick[T any](sample, whole T) T { return Below(All, sample, whole) }

// Below chooses between a sample of test cases and the whole set. It returns the sample if the tier that LOCKSTEP_TIER
// selects is below the given tier.
func Below[T any](least Tier, sample, whole T) T {
	if reached(least) {
		return whole
	}
	return sample
}

// Every returns every nth test case, starting with the first. In the tier All, it returns all cases.
func Every[T any](n int, cases []T) []T {
	var sample []T
	for i := 0; i < len(cases); i += Pick(n, 1) {
		sample = append(sample, cases[i])
	}
	return sample
}

// EveryKey is like [Every] for a map of test cases, which it takes in the order of their names.
func EveryKey[T any](n int, cases map[string]T) map[string]T {
	sample := map[string]T{}
	for _, name := range Every(n, slices.Sorted(maps.Keys(cases))) {
		sample[name] = cases[name]
	}
	return sample
}

// Sample returns every nth test case if the selected tier is below the given one, and all cases otherwise. The starting
// offset is a hash of the test's name, so tests that share a list of cases cover different parts of it.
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

// SampleKeys is like [Sample] for a map of test cases, which it takes in the order of their names.
func SampleKeys[T any](t testing.TB, least Tier, n int, cases map[string]T) map[string]T {
	sample := map[string]T{}
	for _, name := range Sample(t, least, n, slices.Sorted(maps.Keys(cases))) {
		sample[name] = cases[name]
	}
	return sample
}

// RelaxGC lets the heap grow fivefold between garbage collections, unless GOGC is set. Call it from TestMain in
// packages whose tests allocate a lot but keep little. With the default setting, those tests would collect garbage
// every few megabytes.
func RelaxGC() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// Race reports whether the race detector is on. The detector adds allocations and multiplies the memory use of a
// process.
func Race() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Compute marks a compute-heavy test whose concurrent code is also covered by other tests. The race detector would make
// it ten times slower, so with the detector it runs only in the tier All.
func Compute(t testing.TB) {
	t.Helper()
	if Race() {
		From(t, All)
	}
}

// Missing stops a test that needs a program, library or privilege which is not available. It normally skips the test.
// If LOCKSTEP_TEST_PEERS=required, as in .ci/run, it fails the test instead.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if os.Getenv("LOCKSTEP_TEST_PEERS") == "required" {
		t.Fatalf(format, args...)
	} else {
		t.Skipf(format, args...)
	}
}

// WineLacks skips the test when it runs under Wine, which .ci/wine indicates by setting LOCKSTEP_TEST_WINE. The string
// argument describes the Windows feature that Wine lacks.
func WineLacks(t testing.TB, gap string) {
	t.Helper()
	if os.Getenv("LOCKSTEP_TEST_WINE") != "" {
		t.Skipf("Wine lacks %s", gap)
	}
}

// Symlink creates a symbolic link, or fails the test. On Windows, where creating links needs a privilege, it skips the
// test instead of failing.
func Symlink(t testing.TB, target, link string) {
	t.Helper()
	WineLacks(t, "symbolic links: it reports success, and makes none")
	if err := os.Symlink(target, link); err != nil && runtime.GOOS == "windows" {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// Program returns the path of a program in PATH, or calls [Missing] if it is not installed. The last argument is a hint
// on where to get the program.
func Program(t testing.TB, name, source string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "needs %s (%s): %v", name, source, err)
	}
	return path
}

// Browser skips the test unless the tier is All, and returns the path of Chromium. LOCKSTEP_BROWSER selects another
// executable. The test's file needs the build tag browser, which .ci/run all sets.
func Browser(t testing.TB) string {
	t.Helper()
	From(t, All)
	return Program(t, cmp.Or(os.Getenv("LOCKSTEP_BROWSER"), "chromium"), "Debian: chromium")
}
