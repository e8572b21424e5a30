//! Types that specs and records hold as one string.

/// Serialises a type by its `Display`. It is parsed by its `FromStr`, or by a function with an error that can be displayed.
macro_rules! serde_as_text {
    ($type:ty) => {
        serde_as_text!($type, str::parse::<$type>);
    };
    ($type:ty, $parse:expr) => {
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<$type, D::Error> {
                $parse(<String as serde::Deserialize>::deserialize(deserializer)?.as_str())
                    .map_err(serde::de::Error::custom)
            }
        }
    };
}

/// Gives a type a JSON schema that is written by hand.
macro_rules! json_schema_of {
    ($type:ident, $schema:tt) => {
        impl schemars::JsonSchema for $type {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!($schema)
            }
        }
    };
}
