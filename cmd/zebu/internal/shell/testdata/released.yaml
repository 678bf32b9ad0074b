root: /app
nodes:
  - path: /000
    data: ""
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /001
    data: hello
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /002
    data: two words
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /003
    data: ' led'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /004
    data: 'trailed '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /005
    data: |
      a
      b
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /006
    data: |-
      a
      b
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /007
    data: |+
      a

    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /008
    data: |2+

    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /009
    data: |2-

      a
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /010
    data: |2
        a
       b
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /011
    data: |
      a
      	b
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /012
    data: "a\r\nb\r\n"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /013
    data: "a\rb"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /014
    data: "\t"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /015
    data: "a\tb"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /016
    data: "null"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /017
    data: "~"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /018
    data: "true"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /019
    data: "yes"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /020
    data: "no"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /021
    data: "on"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /022
    data: "5"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /023
    data: "0x1f"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /024
    data: "0o17"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /025
    data: "017"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /026
    data: "1_000"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /027
    data: "1e3"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /028
    data: ".5"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /029
    data: "1:30"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /030
    data: "2001-01-01"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /031
    data: ".inf"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /032
    data: =
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /033
    data: "<<"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /034
    data: '- a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /035
    data: 'a: b'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /036
    data: 'a #b'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /037
    data: '#a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /038
    data: '{a}'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /039
    data: '[a]'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /040
    data: '{"a": [1, 2]}'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /041
    data: ''''
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /042
    data: '"'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /043
    data: \
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /044
    data: \n
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /045
    data: '&a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /046
    data: '*a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /047
    data: '!a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /048
    data: '%a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /049
    data: '@a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /050
    data: '`a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /051
    data: '---'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /052
    data: '...'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /053
    data: |
      --- a
      ...
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /054
    data: é
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /055
    data: 日本語
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /056
    data: "\U0001F600"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /057
    data:  
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /058
    data: ' '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /059
    data: 'a       b'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /060
    data: ​
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /061
    data: 
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /062
    data: |
      key=value
      other=thing
      # comment
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /063
    data: |
      <xml a="b">
        <c/>
      </xml>
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /064
    data: |-
      server.1=h:1:2;3
      version=100000000
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /065
    data: 'long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line long line '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /066
    data: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /067
    data: '&a|"1{> '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /068
    data: '&a'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /069
    data: '"'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /070
    data: '>''é'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /071
    data: " ?.\r"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /072
    data: "é|b:>\r?"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /073
    data: 'a : : a}'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /074
    data: '.- &a: '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /075
    data: '''é,'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /076
    data: ''''
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /077
    data: |2-

      |
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /078
    data: "\P\r\n #.| "
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /079
    data: "aa  #.\t&a"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /080
    data: "1\r|"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /081
    data: '|: '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /082
    data: \
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /083
    data: '       # ??'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /084
    data: 'aéb:1b:b:- : '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /085
    data: '\|>'' '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /086
    data: '{ b:       ||'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /087
    data: ',1 &a: '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /088
    data: 'é: 11 }>'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /089
    data: '"1|"}'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /090
    data: " {&a\r\"\n"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /091
    data: "\t#\t"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /092
    data: '}éb:'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /093
    data: |2-
       	: \
      ?">
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /094
    data: é., '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /095
    data: "a\né- \t\r?"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /096
    data: '#?b:'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /097
    data: "\t#- "
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /098
    data: '.a       " | #'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /099
    data: "é \P\r\\ #\P>"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /100
    data: 'b: #'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /101
    data: |-
      ?: \
       #&a
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /102
    data: " #: - \P #? "
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /103
    data: "\t"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /104
    data: é#}
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /105
    data: "&a|\" \P1{|"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /106
    data: .>
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /107
    data: 'é #é'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /108
    data: "'\r>\n'"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /109
    data: "\r?}\Pb:"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /110
    data: "\t"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /111
    data: "\t}b:éb:&a"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /112
    data: " : \r?"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /113
    data: '       1&a}?'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /114
    data: a
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /115
    data: '|#'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /116
    data: "&a#.'|\té\P"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /117
    data: '&a}>.b:\'
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /118
    data: \|},
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /119
    data: '| '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /120
    data: '"1">''b:- '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /121
    data: "#: \P?- \r\P"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /122
    data: " a&a\r"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /123
    data: ">?\r\P"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /124
    data: ', '
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /125
    data: "\P #1"
    acl:
      - scheme: world
        id: anyone
        perms: cdrwa
  - path: /126
    base64: AAH/
  - path: /127
    acl:
      - scheme: digest
        id: joe:aGFzaA==
        perms: r
      - scheme: ip
        id: 10.0.0.0/8
        perms: cdrwa
      - scheme: ip
        id: ::1
        perms: ""
