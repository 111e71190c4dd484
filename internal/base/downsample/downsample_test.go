package downsample

import "testing"

type result struct {
	epoch int
	kept  bool
}

func of(r result) (int, bool) { return r.epoch, r.kept }

// However results arrive, one by one or in parts, the same ones stay, and never too many.
func TestEpochs(t *testing.T) {
	var whole, grown []result
	for i := range 50_000 {
		r := result{i, i == 7 || i == 20_001}
		whole = append(whole, r)
		grown = append(grown, r)
		if i%37 == 0 || i == 49_999 {
			grown = Epochs(grown, of)
		}
		if i < MaxEpochs && len(grown) != i+1 {
			t.Fatalf("%d results of %d epochs", len(grown), i+1)
		}
	}
	want := Epochs(whole, of)
	if len(want) < MaxEpochs/2 || len(want) > MaxEpochs+2 || len(whole) != 50_000 {
		t.Errorf("%d results stay", len(want))
	}
	if len(grown) != len(want) {
		t.Fatalf("%d results stay if they arrive in parts, %d otherwise", len(grown), len(want))
	}
	kept := false
	for i := range want {
		if grown[i] != want[i] {
			t.Fatalf("result %d is of epoch %d, want %d", i, grown[i].epoch, want[i].epoch)
		}
		kept = kept || want[i].epoch == 20_001
	}
	if !kept || want[len(want)-1].epoch != 49_999 {
		t.Error("the epoch of the model or the last is missing")
	}
	if got := Epochs(nil, of); got != nil {
		t.Errorf("%v of none", got)
	}
}
