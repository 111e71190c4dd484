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
	for _, pack := range packers {
		file, err := pack(s)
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

func FuzzUnpack(f *testing.F) {
	s := State{Snapshot: []byte(`{"v":1,"jobs":[{"id":"a-1"}]}`)}
	s.Texts.Add([]byte("name: a"))
	for _, pack := range packers {
		file, err := pack(s)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(file)
	}
	f.Fuzz(func(_ *testing.T, file []byte) { // none of these may panic or hang
		if read, err := Unpack(file); err == nil {
			_, _ = read.Index()
			_ = read.Texts.Each(func([]byte) error { return nil })
		}
	})
}
