package backupfile

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestTexts(t *testing.T) {
	want := [][]byte{[]byte("name: a"), make([]byte, 2*subfieldBytes)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(want[1])
	s := State{Snapshot: []byte(`{"v":1}`)}
	for _, text := range want {
		s.Texts.Add(text)
	}
	for _, strict := range []bool{false, true} {
		file, err := s.Pack(strict)
		read, unread := Unpack(file)
		if err != nil || unread != nil {
			t.Fatal(err, unread)
		}
		var got [][]byte
		if err := read.Texts.Each(func(text []byte) error { got = append(got, bytes.Clone(text)); return nil }); err != nil || !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("%d other texts: %v", len(got), err)
		}
		file[len(file)/4]++
		if _, err := Unpack(file); err == nil {
			t.Error("damage is not noticed")
		}
	}
}
