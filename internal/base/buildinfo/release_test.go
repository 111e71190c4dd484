package buildinfo

import "testing"

func TestReleasesBeforeThePreviousAreTooOld(t *testing.T) {
	for version, want := range map[string]bool{"0.9": true, "v0.10.0": true, Previous + "+1a2b3c4d5e6f": false, Number: false, "1.0": false, "custom": false} {
		if TooOld(version) != want {
			t.Errorf("TooOld(%q) is %t", version, !want)
		}
	}

	major, minor := parseRelease(Previous)
	if newMajor, newMinor := parseRelease(Number); newMajor == major && newMinor != minor+1 {
		t.Errorf("%s is not the release before %s", Previous, Number)
	}
}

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
