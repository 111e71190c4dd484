package modelcmd

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/model"
)

func TestEffectsOfOrdinarySizeHaveNoExponent(t *testing.T) {
	for size, want := range map[float64]string{133987.4: "+133987", -80512: "-80512", 999.7: "+1000", 1.234: "+1.23", -0.00052: "-0.00052", 0: "+0", 2e15: "+2e+15"} {
		x := model.Explanation{Of: "dear", Effects: []model.Effect{{Name: "rooms", Size: size}}}
		var out strings.Builder
		if err := new(explaining).print(&out, x, false); err != nil || !strings.Contains(out.String(), " "+want+" ") {
			t.Errorf("an effect of %v: error %v, output:\n%s\nwant %s", size, err, &out, want)
		}
	}
}

func TestExplanationShowsThePredictedLabels(t *testing.T) {
	for want, labels := range map[string][]model.Class{
		"joy 62.5 %, fear 25.0 %, explained for joy": {{Name: "joy", Probability: 0.625}, {Name: "fear", Probability: 0.25}},
		"no label, explained for joy":                {},
	} {
		x := model.Explanation{Of: "joy", Prediction: model.Prediction{Labels: labels}}
		if got := predictionText(x); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
