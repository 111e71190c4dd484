package nn

import "testing"

// A resized trainer continues like one that never changed.
func TestResizeKeepsTheState(t *testing.T) {
	in, spec := classInput(5, 2, 10, 10), classSpec(3, smallCNN())
	spec.Optimizer = makeNode("adam", "ema", 0.9)
	plan := mustPlan(t, spec, in)
	want, got := newTrainer(t, plan, 12, 3), newTrainer(t, plan, 12, 3)
	weights := &got.State()[0].F32[0]
	for s, rows := range []int{4, 12, 8} {
		for _, tr := range []*Trainer{want, got} {
			if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, s, 4, 3, 4)}); err != nil {
				t.Fatal(err)
			}
		}
		if err := got.Resize(rows, 3); err != nil {
			t.Fatal(err)
		}
		sameState(t, want, got)
	}
	if &got.State()[0].F32[0] != weights {
		t.Error("the parameters were copied")
	}
}

// A checkpoint can be read into the memory of a new trainer, even after it has freed its initial weights.
func TestRestoreInPlace(t *testing.T) {
	plan, _ := pretrainedPlans(t)
	want := newTrainer(t, plan, 20, plan.Lanes())
	trainSteps(t, want, 2)
	if !want.ForgetStart() || want.ForgetStart() {
		t.Error("want initial weights before the first call, and none after it")
	}
	got, err := NewTrainer(newEngine(t), plan, 20, plan.Lanes())
	if err != nil {
		t.Fatal(err)
	}
	buffers := map[string][]float32{}
	for _, b := range got.RestoreBuffers() {
		buffers[b.Name] = b.F32
	}
	state := want.Checkpoint()
	for i, s := range state {
		if s.F32 != nil {
			state[i].F32 = buffers[s.Name][:copy(buffers[s.Name], s.F32)]
		}
	}
	if err := got.SetState(state); err != nil {
		t.Fatal(err)
	}
	trainSteps(t, want, 1)
	trainSteps(t, got, 1)
	sameState(t, want, got)
}
