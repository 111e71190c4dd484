package stats

import "testing"

func TestARareClassThatMissesASmallGroupIsNotAnInteraction(t *testing.T) {
	const rows = 4000
	class, inGroup := make([]float64, rows), make([]float64, rows)
	host := Factor{Of: make([]int32, rows), Groups: 2}
	for i := range rows {
		if i < 60 {
			inGroup[i], host.Of[i] = 1, 1
		} else if i%50 == 0 {
			class[i] = 1
		}
	}

	in := NewInteractions(rows, rows)
	in.Add(centered(class))
	if got := in.Explained(in.Groups(host), centered(inGroup)); got != 0 {
		t.Errorf("the hosts explain %v", got)
	}
}

func TestAnEffectOfItsOwnIsNotAnInteraction(t *testing.T) {
	const rows = 2000
	price, size := make([]float64, rows), make([]float64, rows)
	host := Factor{Of: make([]int32, rows), Groups: 20}
	for i := range rows {
		host.Of[i] = int32(i % 20)
		price[i], size[i] = float64(i%5), float64(i%2)
	}

	in := NewInteractions(rows, rows)
	in.Add(centered(price))
	if got := in.Explained(in.Groups(host), centered(size)); got > 0.01 {
		t.Errorf("the hosts explain %v", got)
	}
}
