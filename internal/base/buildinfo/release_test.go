package buildinfo

import "testing"

func TestReleaseOf(t *testing.T) {
	for version, want := range map[string]string{"0.7": "0.7", "0.10+1a2b.dirty": "0.10", "v1.0.2": "1.0", "": "", "7a2b": "", "devel": ""} {
		if got := ReleaseOf(version); got != want {
			t.Errorf("%q: %q, want %q", version, got, want)
		}
	}
	if CompareReleases("0.9", "0.10") >= 0 || CompareReleases("1.0", "0.10") <= 0 {
		t.Error("releases are not ordered by their numbers")
	}
}

func FuzzReleaseOf(f *testing.F) {
	f.Add("0.8+1a2b")
	f.Fuzz(func(t *testing.T, version string) {
		if release := ReleaseOf(version); CompareReleases(version, release) != 0 || ReleaseOf(release) != release {
			t.Errorf("%q is of release %q", version, release)
		}
	})
}
