package table

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/task/heldout"
)

func TestThresholdIsThatOfScikitLearn(t *testing.T) {
	var golden struct {
		Logits            []float32
		Classes           []int32
		Precision, Recall float64
	}
	text, err := os.ReadFile("testdata/threshold.json")
	if err == nil {
		err = json.Unmarshal(text, &golden)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, rare := range []int32{1, 0} {
		words := make([]int32, classWords*len(golden.Logits))
		for i, logit := range golden.Logits {
			putClass(words[classWords*i:], []float32{logit * float32(2*rare-1)}, golden.Classes[i]^rare^1, 1)
		}
		got := chooseThreshold(&heldout.Output{}, [][]int32{words}, false)
		if f := got.Validation; got.Class != []string{"0", "1"}[rare] || f.Precision() != golden.Precision || f.Recall() != golden.Recall {
			t.Errorf("%+v, want precision %v and recall %v", got, golden.Precision, golden.Recall)
		}
	}
}
