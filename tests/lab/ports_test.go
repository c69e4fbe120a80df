package lab

import "testing"

func TestFreeAddressesDiffer(t *testing.T) {
	addresses, err := FreeAddresses(nil, 20)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, address := range addresses {
		seen[address] = true
	}
	if len(seen) != 20 {
		t.Errorf("got %v", addresses)
	}
}
