package buildinfo

import "testing"

func TestEveryReleaseHasItsFeatureLevel(t *testing.T) {
	for level, want := range map[int]string{9: "0.7", 13: "0.11", FeatureLevel: Number} {
		if got := ReleaseOfLevel(level); got != want {
			t.Errorf("level %d belongs to release %s, want %s", level, got, want)
		}
		if got := LevelOfRelease(want); got != level {
			t.Errorf("release %s has level %d, want %d", want, got, level)
		}
	}
}
