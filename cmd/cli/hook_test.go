package cli

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestHookSavedOnWindowsIsRefusedEarly(t *testing.T) {
	forms := resaved.Encoded("#!/bin/sh\ntrue\n")
	for form, want := range map[string]string{"CRLF": "Windows line ends", "Notepad": "byte order mark", "PowerShell": "UTF-16"} {
		if _, err := Hook(resaved.File(t, forms[form])); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", form, err)
		}
	}
	if _, err := Hook(resaved.File(t, forms["as it is"])); err != nil {
		t.Error(err)
	}
}
