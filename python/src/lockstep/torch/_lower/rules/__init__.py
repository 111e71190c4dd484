"""The rules that build the layers of each operator."""
