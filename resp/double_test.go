package resp

import "testing"

// TestDoubles has the replies of Redis 7.2 to ZINCRBY of a new member; "" stands for an error.
func TestDoubles(t *testing.T) {
	for text, want := range map[string]string{
		"1e18": "1000000000000000000", "5e18": "5e+18", "1e105": "1e+105",
		"1.23456789123e19": "1.23456789123e+19", "1.234567891234e19": "12345678912340000000",
		"1e-6": "0.000001", "1e-7": "1e-7", "-1.5e-6": "-1.5e-6", "1e-10": "1e-10", "1e-320": "1e-320",
		"0.00012345678": "1.2345678e-4", "0.0012345678": "0.0012345678",
		"1234.5678912": "1234.5678912", "12345.6789123": "1.23456789123e+4",
		"-0": "-0", "0e5": "0", "007": "7", "+.5": "0.5", "0x10": "16", "0x1p-1": "0.5",
		"infinity": "inf", "-INF": "-inf",
		"": "", " 1": "", "1 ": "", "nan": "", "1_0": "", "1e400": "", "1e-400": "", "x": "",
	} {
		got := ""
		if f, ok := ParseDouble([]byte(text)); ok {
			got = string(FormatDouble(nil, f))
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
