package detector

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// measured returns a detector of numbers that has measured 2,000 rows. row returns one with its reconstruction.
func measured(t *testing.T, row func(r *rand.Rand, i int) (x, y []float32)) (*Detector, []float32) {
	var x, y []float32
	for r, i := rand.New(rand.NewPCG(1, 2)), 0; i < 2000; i++ {
		a, b := row(r, i)
		x, y = append(x, a...), append(y, b...)
	}
	d := &Detector{width: len(x) / 2000}
	for i := range d.width {
		d.columns = append(d.columns, newColumn(shard.Column{Name: string(rune('a' + i)), Type: "number", Scale: 1, Low: -1, High: 1}, i))
	}
	var stored Scales
	text, err := json.Marshal(d.Measure(x, y))
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err == nil {
		err = d.SetScales(stored)
	}
	if err != nil {
		t.Fatal(err)
	}
	return d, x
}

func normal(r *rand.Rand) float32 { return float32(r.NormFloat64()) }

func TestResidualsAreScaledByTheirExpectedValue(t *testing.T) {
	d, _ := measured(t, func(r *rand.Rand, _ int) (x, y []float32) {
		v := 10 * r.Float32()
		return []float32{v + v*normal(r)/10}, []float32{v}
	})
	small, large := d.Score([]float32{2.5}, []float32{1}), d.Score([]float32{7.5}, []float32{9})
	if small.Residual < 2 || large.Residual > 0.5 || math.Abs(math.Hypot(small.Residual, small.Distance)-small.Score) > 1e-12 {
		t.Errorf("the same residual gives %+v for a small value, and %+v for a large one", small, large)
	}
}

func TestRareValuesOfAColumnDoNotOutrankAContradiction(t *testing.T) {
	d, _ := measured(t, func(r *rand.Rand, i int) (x, y []float32) {
		v, holiday := normal(r), float32(0)
		if i%50 == 0 {
			holiday = 3
		}
		return []float32{v + normal(r)/20, holiday}, []float32{v, 0}
	})
	if wrong, holiday := d.Score([]float32{1, 0}, []float32{0, 0}), d.Score([]float32{0, 3}, []float32{0, 0}); wrong.Score < 2*holiday.Score {
		t.Errorf("a contradiction has %+v, and a holiday %+v", wrong, holiday)
	}
}

func TestDistanceFindsWhatTheModelHasLearned(t *testing.T) {
	d, x := measured(t, func(r *rand.Rand, i int) (x, y []float32) {
		if x = []float32{normal(r), normal(r), normal(r)}; i%50 == 0 {
			x[1] += 10
		}
		return x, x
	})
	if r := d.Score(x[:3], x[:3]); r.Residual != 0 || r.Distance < 2 || r.Causes[0].Name != "b" {
		t.Errorf("a row of a small cluster has %+v", r)
	}
	for center := range slices.Chunk(d.scales.Sample.Centers, 3) {
		if row := nearest(x, center, 1)[0]; slices.EqualFunc(row, center, func(a, b float32) bool { return math.Abs(float64(a-b)) < 0.001 }) {
			t.Errorf("the center %v is a training row", center)
		}
	}
}

// A tenth of the rows are each other's neighbors, and the model has learned them.
func TestManySimilarAnomaliesDoNotHideEachOther(t *testing.T) {
	d, x := measured(t, func(r *rand.Rand, i int) (x, y []float32) {
		if x = []float32{normal(r), normal(r), normal(r)}; i%8 == 0 {
			x = []float32{3 + x[0]/10, 3 + x[1]/10, 3 + x[2]/10}
		}
		return x, x
	})
	for i := range d.columns {
		d.columns[i].Tails = true
	}
	d.scales = d.Measure(x, x)
	lowest, highest := math.Inf(1), 0.0
	for i := range 400 {
		if score := d.Score(x[3*i:], x[3*i:]).Score; i%8 == 0 {
			lowest = min(lowest, score)
		} else {
			highest = max(highest, score)
		}
	}
	if lowest <= highest {
		t.Errorf("the group scores from %v, and other rows up to %v", lowest, highest)
	}
}

func TestEqualRowsAndDivergedModelsHaveScales(t *testing.T) {
	d, x := measured(t, func(*rand.Rand, int) (x, y []float32) { return []float32{1, 1}, []float32{1, float32(math.NaN())} })
	if r := d.Score(x, x); r.Score != 0 {
		t.Errorf("the only row has %+v", r)
	}
}

func TestDamagedSamplesAreRefused(t *testing.T) {
	d, _ := measured(t, func(r *rand.Rand, _ int) (x, y []float32) { return []float32{normal(r), 0}, []float32{0, 0} })
	for i, damage := range []func(*Sample){
		func(s *Sample) { s.Low = nil }, func(s *Sample) { s.High = nil }, func(s *Sample) { s.Deviations = nil }, func(s *Sample) { s.Deviations = [][]Knot{{{}}, nil} },
		func(s *Sample) { s.Centers = nil }, func(s *Sample) { s.Centers = s.Centers[1:] }, func(s *Sample) { s.Largest = 0 }, func(s *Sample) { s.Total = 0 },
		func(s *Sample) { s.Distance = 0 },
	} {
		s := d.scales
		s.Sample = new(*s.Sample)
		if damage(s.Sample); d.SetScales(s) == nil {
			t.Errorf("damage %d is not noticed", i)
		}
	}
}

func TestACategoryWithoutTrainingValuesIsUnusualIfItHasOne(t *testing.T) {
	d := &Detector{width: 1, columns: []column{newColumn(shard.Column{Name: "a", Type: "category", Indicator: true}, 0)}}
	missing := slices.Repeat([]float32{1}, 100)
	d.scales = d.Measure(missing, missing)
	if usual, r := d.Score(missing, missing), d.Score([]float32{0}, missing); usual.Score > 1 || r.Score < 3 {
		t.Errorf("a missing value gives %+v, and another %+v", usual, r)
	}
}
