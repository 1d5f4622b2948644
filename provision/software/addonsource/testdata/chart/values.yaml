image: ""
greeting: hello
extra: false
