//! Small alphabets. Each theme has the parts of its statements, and requests that tell them apart.

/// In `values`, `-` is an absent key, `?` an unknown one, and `|` separates several values.
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) operators: &'static [&'static str],
    pub(crate) operands: &'static [&'static str],
    pub(crate) values: &'static [&'static str],
}

/// The policies that a theme's statements form.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Shape {
    Identity,
    Layers,
    Trust,
    Resource,
    /// Layers with a resource's policy, for a fixed caller.
    WithResource,
    Assumption,
}

pub(crate) struct Theme {
    pub(crate) shape: Shape,
    pub(crate) action_patterns: &'static [&'static str],
    pub(crate) actions: &'static [&'static str],
    /// A resource pattern is `*`, or the prefix and up to `length` of the pieces.
    pub(crate) prefix: &'static str,
    pub(crate) pieces: &'static [&'static str],
    pub(crate) length: usize,
    pub(crate) resources: Resources,
    pub(crate) keys: &'static [Key],
    /// The share of answers that may be undecided.
    pub(crate) undecided_percent_max: u64,
}

pub(crate) enum Resources {
    /// The prefix and every word of these letters, up to this length.
    Words(&'static str, usize),
    /// The prefix and each of these.
    Listed(&'static [&'static str]),
}

const TEXT_OPERATORS: &[&str] = &[
    "StringEquals",
    "StringNotEquals",
    "StringLike",
    "StringLike",
    "StringNotLike",
    "StringEqualsIgnoreCase",
    "StringNotEqualsIgnoreCase",
    "Null",
];

const BASE: Theme = Theme {
    shape: Shape::Identity,
    action_patterns: &["s:a"],
    actions: &["s:a"],
    prefix: "arn:aws:s:::",
    pieces: &[],
    length: 0,
    resources: Resources::Listed(&["a"]),
    keys: &[],
    undecided_percent_max: 0,
};

pub(crate) const PATTERNS: Theme = Theme {
    action_patterns: &["*", "s:*", "*:a*", "S:A", "s:?", "s:*b", "t:a"],
    actions: &["s:a", "s:b", "s:ab", "s:cc", "t:a", "u:c"],
    pieces: &["a", "b", "*", "*", "?"],
    length: 3,
    resources: Resources::Words("abc", 4),
    ..BASE
};

pub(crate) const TEXTS: Theme = Theme {
    keys: &[Key {
        name: "s:k",
        operators: &[
            "StringEquals",
            "StringNotEquals",
            "StringLike",
            "StringNotLike",
            "StringEqualsIgnoreCase",
            "StringNotEqualsIgnoreCase",
            "Bool",
            "Null",
        ],
        operands: &["k", "K", "true", "k*", "*k", "?", "*", "", "tr*", "kk"],
        values: &[
            "-",
            "?",
            "",
            "k",
            "K",
            "\u{212a}",
            "x",
            "kk",
            "kK",
            "kx",
            "xk",
            "kxk",
            "true",
            "TRUE",
            "tRUE",
            "false",
            "FALSE",
            "tr",
            "trk",
            "*",
            "k*",
            "*k",
            "tr*",
            "xx",
            "k|k",
            "k|K",
            "k|x",
            "K|x",
            "x|xx",
            "kk|k",
            "true|false",
            "true|x",
            "true|k",
            "|k",
            "kx|xk",
            "k|true|xx",
        ],
    }],
    ..BASE
};

pub(crate) const ARNS: Theme = Theme {
    keys: &[Key {
        name: "s:k",
        operators: &["ArnLike", "ArnLike", "ArnNotLike", "StringLike", "StringNotLike", "Null"],
        operands: &["*", "a:*", "a:*:c:d:e:f", "a:*:*:*:*:*", "a:?:c:d:*:f", "a:b:c:d:e:*", "*:f"],
        values: &[
            "-",
            "?",
            "x",
            "a:b",
            "a:f",
            "a:b:c:d:e:f",
            "a:b:c:d:e:x",
            "a:xx:c:d:e:f",
            "a:b:x:c:d:e:f",
            "a:::c:d:e:f",
            "a:b:c:d:x:f",
            "a:b:c:d:e:x:f",
            "x:b:c:d:e:f",
            "x:::::",
            "a:b:c:d:e:f|x",
            "a:b:c:d:e:f|x:::::",
        ],
    }],
    ..BASE
};

pub(crate) const TYPES: Theme = Theme {
    keys: &[
        Key {
            name: "s:n",
            operators: &[
                "NumericEquals",
                "NumericNotEquals",
                "NumericLessThan",
                "NumericLessThanEquals",
                "NumericGreaterThan",
                "NumericGreaterThanEquals",
                "Null",
            ],
            operands: &["0", "1", "1.000000002"],
            values: &[
                "-",
                "?",
                "x",
                "-1",
                "0",
                "0.5",
                "1",
                "1.000000001",
                "1.000000002",
                "2",
                "0|2",
                "1|x",
                "-1|1",
            ],
        },
        Key {
            name: "aws:SourceIp",
            operators: &["IpAddress", "NotIpAddress"],
            operands: &["10.0.0.0/31", "10.0.0.0", "10.0.0.1", "10.0.0.0/30", "0.0.0.0/0", "::/0"],
            values: &[
                "-",
                "?",
                "x",
                "10.0.0.0",
                "10.0.0.1",
                "10.0.0.2",
                "10.0.0.4",
                "::1",
                "10.0.0.0|::1",
                "10.0.0.0|10.0.0.1",
            ],
        },
    ],
    ..BASE
};

pub(crate) const MIXED_TYPES: Theme = Theme {
    keys: &[Key {
        name: "s:k",
        operators: &[
            "DateLessThan",
            "DateGreaterThan",
            "DateEquals",
            "DateNotEquals",
            "DateGreaterThanEquals",
            "NumericLessThan",
            "StringLike",
            "StringNotEquals",
            "BinaryEquals",
        ],
        operands: &["1000", "1001", "2000"],
        values: &[
            "-",
            "?",
            "x",
            "5",
            "1000",
            "01000",
            "1000.5",
            "1001",
            "1500",
            "2000",
            "3000",
            "-1",
            "1970-01-01T00:16:40Z",
            "1970-01-01T00:16:40.5Z",
            "2030-01-01",
            "AAAA",
            "1000|3000",
        ],
    }],
    undecided_percent_max: 8,
    ..BASE
};

pub(crate) const VARIABLES: Theme = Theme {
    pieces: &["a", "/", "*", "?", "${s:v}", "${s:v}", "${s:w, 'a'}"],
    length: 3,
    resources: Resources::Words("ab/", 3),
    keys: &[
        Key {
            name: "s:v",
            operators: TEXT_OPERATORS,
            operands: &["a", "a*", "${s:w}"],
            values: &["-", "?", "", "a", "b", "a/", "A"],
        },
        Key { name: "s:w", operators: &["Null"], operands: &[], values: &["-", "a|b", "a", "b"] },
    ],
    undecided_percent_max: 8,
    ..BASE
};

pub(crate) const LISTS: Theme = Theme {
    pieces: &["a", "*", "${h.t:groups}"],
    length: 2,
    resources: Resources::Words("ab", 2),
    keys: &[
        Key {
            name: "h.t:groups",
            operators: TEXT_OPERATORS,
            operands: &["a"],
            values: &["-", "?", "a", "b", "a|b"],
        },
        Key {
            name: "h.t:scope",
            operators: TEXT_OPERATORS,
            operands: &["a", "a b", "*b", "${h.t:groups}"],
            values: &["-", "a", "b", "a b", "a|b"],
        },
    ],
    undecided_percent_max: 25,
    ..BASE
};

pub(crate) const VARIABLES_IN_CONDITIONS: Theme = Theme {
    keys: &[
        Key {
            name: "s:k",
            operators: &[
                "ArnLike",
                "ArnNotLike",
                "StringLike",
                "StringNotLike",
                "StringEquals",
                "StringEqualsIgnoreCase",
                "StringNotEqualsIgnoreCase",
            ],
            operands: &[
                "${s:v}",
                "${s:v}*",
                "a:b:c:${s:v}:e:*",
                "a:b:c:${s:v}:*:f",
                "a:b:c:*:e:*",
                "a:b:c:d:e:${s:v}",
            ],
            values: &[
                "-",
                "?",
                "d",
                "D",
                "dx",
                "a:b:c:d:e:f",
                "a:b:c:D:e:f",
                "a:b:c:d:e:d",
                "a:b:c:d:x:f",
                "a:b:c:d:x:e:f",
                "a:b:c:d:x:y:z:f",
                "x:::::",
                "d|x",
                "d|a:b:c:d:e:f",
            ],
        },
        Key {
            name: "s:v",
            operators: &["StringEquals", "Null"],
            operands: &["d", "f"],
            values: &["-", "?", "d|f", "", "d", "D", "f", "d:x", "a:b:c:d:e:f"],
        },
    ],
    undecided_percent_max: 8,
    ..BASE
};

pub(crate) const PRIVILEGES: Theme = Theme {
    shape: Shape::Layers,
    action_patterns: &["*", "*", "*", "iam:*", "iam:ListUsers", "writ:*", "*:CreateBackup"],
    actions: &["writ:CreateBackup", "writ:Plan", "writ:Check", "writ:New", "iam:ListUsers", "s:a"],
    prefix: "arn:aws:",
    pieces: &["iam::*:user/*", "writ:::*"],
    length: 1,
    resources: Resources::Listed(&["writ:::a", "iam::1:user/a", "s:::a"]),
    keys: &[
        Key {
            name: "aws:RequestedRegion",
            operators: &["StringEquals", "StringNotEquals"],
            operands: &["us-east-1", "r"],
            values: &["us-east-1", "r", "x"],
        },
        Key {
            name: "aws:ResourceAccount",
            operators: &["StringEquals", "StringNotEquals"],
            operands: &["1"],
            values: &["1", "2"],
        },
        Key {
            name: "aws:PrincipalAccount",
            operators: &[],
            operands: &[],
            values: &["-", "1", "2"],
        },
        Key { name: "aws:RequestTag/t", operators: &["Null"], operands: &[], values: &["-", "a"] },
    ],
    ..BASE
};

pub(crate) const KUBERNETES: Theme = Theme {
    action_patterns: &["*", "*", "kubernetes:get", "kubernetes:list", "iam:*"],
    actions: &["kubernetes:get", "kubernetes:list", "kubernetes:create"],
    prefix: "arn:aws:kubernetes:::c",
    pieces: &[
        "/*",
        "*/s",
        "/n/core/secrets/s",
        "/n/*",
        "/*/core/secrets/*",
        "//core/secrets/*",
        "/?/core/*/?",
        "?n/core/pods/",
        "*secrets/",
        "/n/core/pods*",
    ],
    length: 1,
    resources: Resources::Listed(&[
        "/n/core/secrets/s",
        "/n/core/secrets/",
        "//core/secrets/",
        "//core/secrets/s",
        "//core/secrets/xx",
        "/mm/core/secrets/",
        "/n/core/pods/",
        "/n/core/pods/s",
        "/n/core/pods/xx",
        "//core/pods/",
        "//core/nodes/",
        "/n/core/pods:exec/s",
        "/n/core/pods:log/s",
        "/n/*/pods/s",
        "x/n/core/pods/",
        "x//core/secrets/s",
        ":/metrics",
        "/n",
    ]),
    keys: &[Key {
        name: "kubernetes:name",
        operators: &["StringEquals"],
        operands: &["s"],
        values: &["-", "s"],
    }],
    undecided_percent_max: 12,
    ..BASE
};

// The next four have so few parts that most of their cases meet one rule.

pub(crate) const ONE_VARIABLE: Theme = Theme {
    pieces: &["${s:v}", "${s:v}", "a", "*"],
    length: 1,
    resources: Resources::Listed(&["a", "b"]),
    keys: &[Key {
        name: "s:v",
        operators: &["Null"],
        operands: &[],
        values: &["-", "?", "a", "b"],
    }],
    undecided_percent_max: 2,
    ..BASE
};

pub(crate) const VARIABLE_IN_A_FIELD: Theme = Theme {
    keys: &[
        Key {
            name: "s:k",
            operators: &["ArnLike", "StringLike"],
            operands: &["a:b:c:${s:v}:e:f", "a:b:c:*:e:f"],
            values: &["-", "a:b:c:d:e:f", "a:b:c:d:x:e:f"],
        },
        Key { name: "s:v", operators: &[], operands: &[], values: &["-", "d", "d:x"] },
    ],
    undecided_percent_max: 8,
    ..BASE
};

pub(crate) const WITHHOLDING: Theme = Theme {
    action_patterns: &["*", "*", "iam:*", "writ:*"],
    actions: &["writ:CreateBackup", "iam:ListUsers", "s:a"],
    ..BASE
};

pub(crate) const COLLECTIONS: Theme = Theme {
    action_patterns: &["kubernetes:*"],
    actions: &["kubernetes:list"],
    pieces: &["/n/core/secrets/s", "/n/core/secrets/*"],
    resources: Resources::Listed(&["/n/core/secrets/", "//core/secrets/"]),
    keys: &[],
    ..KUBERNETES
};

pub(crate) const TRUST: Theme = Theme {
    shape: Shape::Trust,
    action_patterns: &["sts:AssumeRole", "sts:*"],
    actions: &["sts:AssumeRole", "sts:TagSession"],
    keys: &[
        Key {
            name: "aws:PrincipalArn",
            operators: &["ArnLike", "ArnNotLike"],
            operands: &[
                "arn:aws:iam::111111111111:*",
                "arn:aws:iam::*:role/*",
                "arn:*:*::*:user/a",
            ],
            values: &[],
        },
        Key {
            name: "aws:PrincipalAccount",
            operators: &["StringLike", "StringNotEquals"],
            operands: &["111111111111", "222222222222", "3*"],
            values: &[],
        },
    ],
    undecided_percent_max: 2,
    ..BASE
};

pub(crate) const RESOURCE: Theme = Theme { shape: Shape::Resource, ..TRUST };

pub(crate) const WITH_RESOURCE: Theme = Theme {
    shape: Shape::WithResource,
    action_patterns: &["*", "kms:*", "sts:AssumeRole", "s:a"],
    actions: &["kms:Decrypt", "sts:AssumeRole", "s:a", "s:b"],
    prefix: "arn:aws:",
    pieces: &["kms:*:*:key/*", "iam::*:role/*", "s:::*"],
    length: 1,
    resources: Resources::Listed(&["kms:r:1:key/a", "iam::1:role/a", "s:::a", "t:::a"]),
    ..BASE
};

pub(crate) const ASSUMPTION: Theme = Theme {
    shape: Shape::Assumption,
    keys: &[Key {
        name: "s:k",
        operators: &["Bool"],
        operands: &[],
        values: &["-", "?", "true", "false"],
    }],
    undecided_percent_max: 0,
    ..TRUST
};

/// Each kind of principal with a value.
pub(crate) const PRINCIPALS: [(&str, &str); 10] = [
    ("AWS", "*"),
    ("AWS", "111111111111"),
    ("AWS", "111111111111"),
    ("AWS", "arn:aws:iam::222222222222:root"),
    ("AWS", "arn:aws:iam::111111111111:user/a"),
    ("AWS", "arn:aws:iam::111111111111:role/p/r"),
    ("AWS", "arn:aws:sts::111111111111:assumed-role/r/s"),
    ("AWS", "AIDAQ3EGRIM6LD2W5YX7A"),
    ("Service", "ec2.amazonaws.com"),
    ("Federated", "idp.example.com"),
];

/// The ARNs and the unique id of each principal that calls.
pub(crate) const CALLERS: [(&[&str], &str); 10] = [
    (&["arn:aws:iam::111111111111:role/p/r", "arn:aws:sts::111111111111:assumed-role/r/s"], ROLE),
    (&["arn:aws:iam::111111111111:user/a"], USER),
    (&["arn:aws:iam::111111111111:role/p/r", "arn:aws:sts::111111111111:assumed-role/r/t"], ROLE),
    (&["arn:aws:iam::111111111111:user/b"], "AIDAQ3EGRIM6LD2W5YX7A"),
    (&["arn:aws:iam::111111111111:user/c"], USER),
    (&["arn:aws:iam::111111111111:root"], ""),
    (&["arn:aws:iam::222222222222:user/a"], USER),
    (&["arn:aws:iam::222222222222:role/x"], ROLE),
    (&["arn:aws:iam::333333333333:user/a"], USER),
    (&["arn:aws:iam::444444444444:role/x"], ROLE),
];
const USER: &str = "AIDAQ3EGRIM6LD2W5YX7B";
const ROLE: &str = "AROAQ3EGRIM6LD2W5YX7A";
