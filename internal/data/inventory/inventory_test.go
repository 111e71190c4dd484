package inventory

import (
	"cmp"
	"encoding/json"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// contentsOf returns the contents of a folder d of empty files with a card, and all that the user is warned of.
func contentsOf(t *testing.T, files []string, card string, h Hints) (c Contents, said string) {
	t.Helper()
	return contentsAt(t, folderOf(t, files, card), h)
}

func folderOf(t *testing.T, files []string, card string) string {
	t.Helper()
	root, folder := t.TempDir(), fstest.MapFS{cardName: {Data: []byte(card)}}
	for _, name := range files {
		folder[name] = &fstest.MapFile{}
	}
	if err := os.CopyFS(root, folder); err != nil {
		t.Fatal(err)
	}
	return root
}

func contentsAt(t *testing.T, root string, h Hints) (c Contents, said string) {
	t.Helper()
	f, err := Read(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}

	c = f.Contents(t.Context(), "d", h)
	said = c.Ambiguity("d")
	if c.Err != nil {
		said = "refused: " + c.Err.Error()
	}
	for _, w := range c.Warnings("d") {
		said += w.Error()
	}
	return c, said
}

func TestSplitsOfFolders(t *testing.T) {
	images, table, language := Hints{}, Hints{Column: true}, Hints{Language: true}
	configs := func(text string) string { return "---\nlicense: mit\nconfigs:\n" + text + "\n---\n# Title\n" }
	for _, c := range []struct {
		files, card string
		hints       Hints
		want, said  string // train|validation|test
	}{
		{"train_imgs/a/1.png train_imgs/b/1.png test_imgs/a/1.png", "", images, "train_imgs||test_imgs", ""},
		{"train_imgs/a/1.png train_imgs/b/1.png test_imgs/a/1.png more/1.png", "", images, "train_imgs||test_imgs", "left out more"},
		{"train/a/1.png train/b/1.png train_aug/a/1.png train_aug/b/1.png test/a/1.png", "", images, "train||test", "left out train_aug"},
		{"train/1.png bus/1.png test_tube/1.png", "", images, "||", ""},
		{"train/x/1.png train/y/1.png bus/1.png test_tube/z/1.png", "", images, "||", "counts as one class"},
		{"train_shard_0.tar train_shard_1.tar val_shard_0.tar", "", images, "train_shard_[0-9]*.tar|val_shard_[0-9]*.tar|", ""},
		{"train.tar bus.tar car.tar", "", images, "||", "bus.tar, car.tar beside train.tar"},
		{"train.tar bus.tar test_tube.tar", "", images, "||", "include test_tube.tar"},
		{"train2017.tar val2017.tar", "", images, "train2017.tar|val2017.tar|", ""},

		{"train_sft-0.parquet test_sft-0.parquet", "", table, "train_sft-0.parquet||test_sft-0.parquet", ""},
		{"churnTrain.csv churnTest.csv", "", table, "churnTrain.csv||churnTest.csv", ""},
		{"churn.csv churnTest.csv", "", table, "churn.csv||churnTest.csv", ""},
		{"train.npy test.npy", "", table, "train.npy||test.npy", ""},
		{"train.csv test.csv train.npy", "", table, "train.csv||test.csv", "left out train.npy"},
		{"train.csv train_labels.csv test.csv", "", table, "train.csv||test.csv", "left out train_labels.csv"},
		{"train.csv sample_submission.csv images/1.png", "", table, "train.csv||", "left out sample_submission.csv"},
		{"train.csv sample_submission.csv", "", Hints{Column: true, Ordered: true}, "train.csv||", "left out sample_submission.csv"},
		{"data/train.csv images/1.png", "", table, "||", ""},
		{"contest.csv latest/a.csv devices.csv values.csv Trainers.csv", "", table, "||", ""},
		{"a.csv b.csv test.csv", "", table, "||", "include test.csv"},
		{"env=dev/a.csv env=prod/a.csv", "", table, "||", "include env=dev/a.csv"},
		{"2020.csv 2021.csv 2022_test.csv", "", table, "[0-9][0-9][0-9][0-9].csv||2022_test.csv", ""},
		{"train1.csv train20.csv train2_old.csv test.csv", "", table, "train*[0-9].csv||test.csv", "left out train2_old.csv"},
		{"train.csv test.csv eval_results.csv", "", table, "train.csv||test.csv", "left out eval_results.csv"},
		{"train.csv val.csv test_predictions.csv", "", table, "train.csv|val.csv|", "left out test_predictions.csv"},
		{"KDDTrain+.csv KDDTest+.csv", "", table, "KDDTrain+.csv||KDDTest+.csv", ""},
		{"train_jan.csv train_feb.csv test.csv", "", table, "train_*.csv||test.csv", "trained on together"},
		{"train_val.csv test.csv", "", table, "train_val.csv||test.csv", ""},
		{"train_fold1.csv train_fold2.csv test_fold1.csv test_fold2.csv", "", table, "||", "refused: has the folds"},
		{"blood_test_1.csv blood_test_2.csv blood_panel.csv", "", table, "||", "include blood_test_"},
		{"cat/train/1.png cat/test/1.png dog/train/1.png", "", images, "||", "include cat/test"},
		{"images_background/a/1.png images_background/b/1.png images_evaluation/c/1.png images_evaluation/d/1.png", "", images, "||", "include images_evaluation"},
		{"bus.csv car.csv train.csv", "", table, "||", "bus.csv, car.csv beside train.csv"},
		{"train.csv holdout.csv", "", table, "||", "holdout.csv beside train.csv"},
		{"train.csv store.csv", "", Hints{Column: true, Ordered: true}, "||", "store.csv beside train.csv"},
		{"train/a.csv extra/a.csv", "", table, "||", "extra beside train"},
		{"datatraining.csv datatest.csv datatest2.csv", "", table, "||", "include datatest"},
		{"data/train-00000-of-00001.parquet data/holdout-00000-of-00001.parquet", "", table, "data/train-00000-of-00001.parquet||", "left out data/holdout"},
		{"train_clean.csv test_raw.csv", "", table, "train_clean.csv||test_raw.csv", "a keyword in the name is the only reason to hold out test_raw.csv"},
		{"train.csv eval_results.csv", "", table, "train.csv||", "left out eval_results.csv"},
		{"train.tar test_public.tar", "", images, "train.tar||test_public.tar", "a keyword"},
		{"train_station.tar test_tube.tar", "", images, "||", "include test_tube.tar"},
		{"cat/1.png dog/1.png test/1.png", "", images, "||", "include test"},
		{"train/good/1.png test/good/1.png test/crack/1.png ground_truth/crack/1.png", "", images, "||", "no training split with a subfolder"},
		{"churn_train.csv holdout.csv", "", table, "||", "holdout.csv beside churn_train.csv"},
		{"train_data.jsonl holdout.jsonl", "", language, "*.jsonl||", "holdout.jsonl beside"},
		{"cat/1.png dog/1.png test1/1.png", "", images, "||", "include test1"},
		{"a.txt b.md license_terms.txt LICENSE.txt", "", language, "a.txt||", "left out b.md, license_terms.txt;"},
		{"a.txt submission.txt", "", language, "*.txt||", ""},
		{"a.md b.md", "", language, "||", "'d/**/*.md'"},
		{"x-train.arrow", "", language, "||", `from_file("d/x-train.arrow").to_parquet("d/x-train.parquet")`},
		{"de/train/a.arrow de/train/state.json en/train/a.arrow en/train/state.json", "", language, "||", `to_parquet("en_train.parquet")`},
		{"test/a.arrow test/state.json train/a.arrow train/state.json", "", language, "||", `load_from_disk("d/test").to_parquet("test.parquet")`},
		{"bus_delays.csv train_delays.csv test_drives.csv", "", table, "||", "include test_drives.csv"},
		{"jan.csv blood_test.csv", "", table, "||", "include blood_test.csv"},
		{"a.csv b.csv sample_submission.csv", "", table, "||", "refused: contains sample_submission.csv"},
		{"train.csv test.csv sample_submission.csv", "", Hints{Column: true, Ordered: true}, "train.csv||", "sample_submission.csv, test.csv"},
		{"emma.txt night_train.txt", "", language, "*.txt||", ""},
		{"train.jsonl stats.json", "", language, "train.jsonl||", "left out stats.json"},
		{"bus.tar train_station.tar test_tube.tar", "", images, "||", "include test_tube.tar"},
		{"xray.tar blood_test.tar", "", images, "||", "include blood_test.tar"},
		{"images/a/1.png images/b/1.png test/a/1.png", "", images, "images||test", ""},
		{"x/1.png y/1.png test/x/1.png test/y/1.png", "", images, "||", "include test"},
		{"saved/train/data-00000-of-00001.arrow saved/train/state.json saved/dataset_dict.json", "", language, "||", `load_from_disk("d/saved/train")`},

		// Whatever a folder holds, it is refused if its held-out data would be trained on. Otherwise it gets at most a warning.
		{"train/1.png train/_classes.csv valid/1.png test/1.png", "", images, "||", "refused: has the splits test, train, valid"},
		{"train_imgs/1.png test_imgs/1.png", "", images, "||", "refused: has the splits"},
		{"train/1.png valid/1.png test/1.png extra/1.png", "", images, "||", "refused: has the splits"},
		{"train/1.png test/1.png extra/1.png", "", images, "||", "refused: has the splits extra, test, train"},
		{"photos/train/1.png photos/val/1.png photos/new/1.png", "", images, "||", "refused: has the splits new, train, val"},
		{"train/1.png bus/1.png car/1.png", "", images, "||", ""},
		{"cat/train/1.png cat/test/1.png dog/train/1.png dog/val/1.png", "", images, "||", "refused: has splits inside the subfolders cat, dog"},
		{"bottle/train/good/1.png bottle/test/good/1.png bottle/test/crack/1.png bottle/ground_truth/crack/1.png cable/train/good/1.png cable/test/cut/1.png", "", images, "||", "refused: has splits inside"},
		{"toy/train/1.png toy/test_tube/1.png real/train/1.png real/test_tube/1.png", "", images, "||", ""},
		{"train/1.png test/1.png bus/1.png car/1.png van/1.png", "", images, "||", "include test"},
		{"train_station/1.png test_tube/1.png", "", images, "||", "is read as a whole"},
		{"day/train/a/1.png day/train/b/1.png day/test/a/1.png night/train/a/1.png night/train/b/1.png night/test/a/1.png", "", images, "||", "refused: has configurations"},
		{"a/train.csv a/test.csv b/train.csv b/test.csv", "", table, "||", "refused: has configurations with their own splits: a, b"},
		{"a/train.jsonl a/test.jsonl b/train.jsonl b/test.jsonl", "", language, "||", "refused: has configurations with their own splits: a, b"},
		{"a_train.csv a_test.csv b_train.csv b_test.csv", "", table, "||", "refused: has several training splits"},
		{"w.data w.names w.test", "", table, "||", "refused: has w.test beside w.data; rename the two files"},
		{"w.train w.test", "", table, "w.train||w.test", ""},
		{"w.data w.latest", "", table, "||", ""},
		{"w.data blood.test", "", table, "||", "include blood.test"},
		{"a/train.csv b/train.csv", "", table, "||", ""},
		{"env/eu/prod.csv env/eu/dev.csv env/us/prod.csv env/us/dev.csv", "", table, "||", "include env/eu/dev.csv"},
		{"a/train_val.csv a/test.csv b/train_val.csv b/test.csv", "", table, "||", "refused: has configurations"},
		{"a/train/1.csv a/test/1.csv b/train/1.csv b/test/1.csv", "", table, "||", "refused: has configurations"},
		{"site=a/env=dev/1.csv site=a/env=prod/1.csv site=b/env=prod/1.csv", "", table, "||", "include site=a/env=dev"},
		{"a.csv b.csv c.csv", configs("- {config_name: 1, data_files: [{split: train, path: a.csv}, {split: test, path: b.csv}]}\n- {config_name: 2, data_files: c.csv}"), table, "||", "refused: has the configurations 1, 2"},
		{"en.csv de.csv", configs("- data_files: [{split: en, path: en.csv}, {split: de, path: de.csv}]"), table, "||", "is read as a whole"},

		{"a/1.png b/1.png pets/a/1.png pets/b/1.png", "", images, "||", "pets looks like a copy"},
		{"train/a/1.png train/b/1.png train/pets/a/1.png train/pets/b/1.png test/a/1.png", "", images, "train||test", "train/pets looks like a copy"},
		{"cat/black/1.png cat/white/1.png dog/black/1.png dog/white/1.png", "", images, "||", ""},
		{"cat/cat/1.png dog/dog/1.png", "", images, "||", ""},

		{"train.jsonl", "", language, "train.jsonl||", ""},
		{"day1.txt day2.txt training_log.txt", "", language, "*.txt||", ""},
		{"train/a.txt train/x/b.txt test/a.txt", "", language, "train/**/*.txt||test/a.txt", ""},
		{"wiki.train.raw wiki.valid.raw", "", language, "wiki.train.raw|wiki.valid.raw|", ""},
		{"a.txt b.jsonl", "", language, "||", "several formats"},

		{"a/1.csv a/2.csv b.csv c.csv", configs("- config_name: default\n  data_files:\n  - {split: train, path: a/*}\n  - {split: test, path: [b.csv]}"), table, "a/*.csv||b.csv", "left out c.csv"},
		{"en/train.csv en/test.csv de/train.csv", configs("- {config_name: de, data_dir: de}\n- {config_name: en, data_dir: en, default: true}"), table, "en/train.csv||en/test.csv", "left out de"},
		{"a.csv b.csv", configs("- {config_name: 1, data_files: a.csv}\n- {config_name: 2, data_files: b.csv}"), table, "||", "is read as a whole, because it has the configurations 1, 2"},
		{"b.csv c.csv", configs("- {config_name: default, data_files: a.csv}\n- {config_name: 2, data_files: b.csv}"), table, "b.csv||", "left out c.csv"},
		{"a.jsonl", configs("- data_files: [{split: test, path: a.jsonl}]"), language, "||", "refused: has the splits test"},
		{"train.csv test.csv", configs("- [broken"), table, "train.csv||test.csv", "cannot be read"},
		{"train.csv test.csv", configs("- old\n- names"), table, "train.csv||test.csv", ""},
	} {
		root := folderOf(t, strings.Fields(c.files), c.card)
		got, said := contentsAt(t, root, c.hints)
		splits := got.Splits[Train] + "|" + got.Splits[Validation] + "|" + got.Splits[Test]
		if splits != c.want || !strings.Contains(said, c.said) || c.said == "" && said != "" {
			t.Errorf("%s: got %s and %q, want %s and %q", c.files, splits, said, c.want, c.said)
		}

		format := map[Hints]string{images: "images", table: "csv", language: "language"}[c.hints]
		for split, name := range got.Splits {
			if found, err := Candidates(t.Context(), root, format, split); got.Err == nil && !slices.Contains(found, name) {
				t.Errorf("%s: verify would not try %s, only %q (%v)", c.files, name, found, err)
			}
		}
	}
}

// testdata/public.py has asked Hugging Face's datasets which files it holds out.
func TestNothingThatDatasetsHoldsOutIsTrainedInSilence(t *testing.T) {
	var golden struct {
		Datasets []struct {
			Name    string
			Files   []string
			HeldOut []string `json:"held_out"`
		}
	}
	text, err := os.ReadFile("testdata/public.json")
	if err := cmp.Or(err, json.Unmarshal(text, &golden)); err != nil || len(golden.Datasets) < 30 {
		t.Fatal(len(golden.Datasets), err)
	}

	for _, h := range []Hints{{Column: true}, {Language: true}} {
		var warned []string
		for _, d := range golden.Datasets {
			c, said := contentsOf(t, d.Files, "", h)
			trained := matching(c.Splits[Train], d.HeldOut)
			if len(trained) == 0 {
				continue
			}
			warned = append(warned, d.Name)
			if c.Err == nil && c.Ambiguous == "" && len(c.notes) == 0 {
				t.Errorf("%s with %+v: trains on %q, and says only %q", d.Name, h, trained, said)
			}
		}
		t.Logf("%+v: of %d datasets, these get a message instead of splits: %s", h, len(golden.Datasets), warned)
		if len(warned) > len(golden.Datasets)/4 {
			t.Error("too many")
		}
	}
}

// No file is in two splits.
func TestRandomNames(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	words := strings.Fields("train test val Dev data a 0 12 submission")
	for range 2000 {
		var files []string
		for range 1 + r.IntN(5) {
			name := words[r.IntN(len(words))]
			for range r.IntN(3) {
				name += string("/_-"[r.IntN(3)]) + words[r.IntN(len(words))]
			}
			files = append(files, name+".csv")
		}
		files = slices.Compact(slices.Sorted(slices.Values(files)))

		l := byNames("", files)
		for _, split := range []string{Validation, Test} {
			if held := l.Splits[split]; held != "" && len(matching(l.Splits[Train], matching(held, files))) > 0 {
				t.Errorf("%q: %v", files, l.Splits)
			}
		}
	}
}

func FuzzCard(f *testing.F) {
	f.Add("---\nconfigs:\n- config_name: a\n  data_dir: x\n  data_files:\n  - split: train\n    path: ['*.csv']\n---\n", "x/a.csv x/test-1.csv b.tar")
	f.Fuzz(func(t *testing.T, card, names string) {
		files := filter(strings.Fields(names), fs.ValidPath)
		configs, _ := parseCard([]byte(card)) // an error is a result
		for _, c := range configs {
			if splits := c.splits(files); len(splits) > 0 {
				if l := ofConfig(splits, files); len(l.Splits) > 0 && l.Splits[Train] == "" {
					t.Errorf("%v lacks a training split", l.Splits)
				}
			}
		}
	})
}

func TestMixed(t *testing.T) {
	for files, want := range map[string]bool{
		"dev/a.csv dev/train.csv": false, "a/test-0.csv a/test-1.csv": false, "contest.csv latest/a.csv": false,
		"a.csv aTest.csv": true, "train_shard_0.tar val_shard_0.tar": true, "d/train/0.tar d/test/0.tar": true,
	} {
		if _, other := Mixed(strings.Fields(files)); (other != "") != want {
			t.Errorf("%s: got %q", files, other)
		}
	}
}
