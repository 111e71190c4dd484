package importer

import "testing"

// Layers get the names that they have in PyTorch, whichever exporter wrote the file.
func TestNamesOfPyTorch(t *testing.T) {
	for node, want := range map[string]string{
		"/conv1/Conv": "conv1", "/layer1/layer1.0/conv1/Conv": "layer1.0.conv1", "/features/features.3/block/block.0/block.0.0/Conv": "features.3.block.0.0",
		"/features/features.1/features.1.0/Mul": "features.1.0", "node_Conv_7": "node_Conv_7", "/Mul": "/Mul", "": "",
	} {
		if got := scopeOf(node); got != want {
			t.Errorf("node %q belongs to %q, want %q", node, got, want)
		}
	}
}
