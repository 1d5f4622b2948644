module github.com/ha-install/ha-install/test/helper/viewers/tools

go 1.27.0

tool (
	github.com/ha-install/ha-install/test/helper/viewers/tools/chromium
	github.com/ha-install/ha-install/test/helper/viewers/tools/terminal
)

require (
	github.com/chromedp/cdproto v0.162.10
	github.com/chromedp/chromedp v0.25.2
	github.com/hinshun/vt10x v0.0.0-20220301184237-5011da428d02
)

require github.com/go-json-experiment/json v0.0.0-20260213210345-44df1a37e875 // indirect
