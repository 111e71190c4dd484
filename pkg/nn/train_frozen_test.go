package nn

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"testing"
)

func frozenTrainer(t *testing.T) *Trainer {
	spec := classSpec(2, layers(l("dense", "units", 300), l("dense", "units", 500, "lr_factor", 0.0), l("dense")))
	return newTrainer(t, mustPlan(t, spec, classInput(3, 4)), 4, 2)
}

// Releases up to 0.3 name the frozen parameters by one SHA-256 of their float32.
func TestReleasedHashOfFrozenParameters(t *testing.T) {
	a, h := frozenTrainer(t), sha256.New()
	for _, p := range a.ParamTensors() {
		if p.Name == "1.weight" || p.Name == "1.bias" {
			_ = binary.Write(h, binary.LittleEndian, p.F32) // a hash never fails
		}
	}
	words := make([]int32, sha256.Size/4)
	if _, err := binary.Decode(h.Sum(nil), binary.LittleEndian, words); err != nil {
		t.Fatal(err)
	}
	state := a.Checkpoint()
	state[slices.IndexFunc(state, func(x Tensor) bool { return x.Name == frozenName })].I32 = words
	b := frozenTrainer(t)
	if err := b.SetState(state); err != nil {
		t.Fatal(err)
	}
	sameState(t, a, b)
	if words[0]++; b.SetState(state) == nil {
		t.Error("a checkpoint with another hash was accepted")
	}
}

func TestFrozenParametersAreHashedOnce(t *testing.T) {
	a := frozenTrainer(t)
	first := a.initialHash()
	if a.Init(); &a.initialHash()[0] != &first[0] {
		t.Error("hashed again after Init")
	}
	for _, at := range []int{0, hashPiece, 300*500 - 1} {
		b := frozenTrainer(t)
		w := b.params.Tensor("", 2).F32
		if w[at] = math.Float32frombits(math.Float32bits(w[at]) ^ 1); slices.Equal(b.initialHash(), first) {
			t.Errorf("the hash does not depend on the last bit of element %d", at)
		}
	}
}

func TestHashOfFrozenParametersIgnoresTheirType(t *testing.T) {
	half := Tensor{Shape: []int{3003}, BF16: make([]uint16, 3003)}
	for i := range half.BF16 {
		half.BF16[i] = uint16(7 * i)
	}
	if !bytes.Equal(hashHalves(half, 0, 3003), hashHalves(half.Widen(), 0, 3003)) {
		t.Error("bfloat16 and the same numbers as float32 have different hashes")
	}
}
